/** Asks Z3 whether a formula has a solution. */
import { init, Z3_error_code, Z3_lbool } from "z3-solver";

import type { Formula } from "./formula.ts";

/** Z3 gives up after so many of its own steps. Unlike a timeout, that doesn't depend on the machine's load. */
const STEPS_MAX = { brief: 1_000_000, long: 20_000_000 };

const { Z3 } = await init();

type Solution = Record<string, string> | undefined;

class Undecided extends Error {}

/**
 * The values of the model's unknowns, or undefined if there are none. Throws if Z3 can't tell. Its general solver is much faster on our
 * products of unknowns, but only nlsat is complete for them. The default solver would switch between them by the time that has passed.
 */
export async function solve(formula: Formula): Promise<Solution> {
  if (formula.isLinear) return solveBy("general", STEPS_MAX.long, formula);
  try {
    return await solveBy("general", STEPS_MAX.brief, formula);
  } catch (error) {
    if (!(error instanceof Undecided)) throw error;
    return solveBy("nlsat", STEPS_MAX.long, formula);
  }
}

async function solveBy(method: "general" | "nlsat", stepsMax: number, formula: Formula): Promise<Solution> {
  Z3.global_param_set("rlimit", String(stepsMax));
  const config = Z3.mk_config();
  const context = Z3.mk_context(config);
  Z3.del_config(config);
  try {
    const solver =
      method === "general"
        ? Z3.mk_simple_solver(context)
        : Z3.mk_solver_from_tactic(context, Z3.mk_tactic(context, "qfnra-nlsat"));
    Z3.solver_inc_ref(context, solver);
    Z3.solver_from_string(context, solver, formula.text);
    const error = Z3.get_error_code(context);
    if (error !== Z3_error_code.Z3_OK) throw new Error(Z3.get_error_msg(context, error));
    const result = await Z3.solver_check(context, solver);
    if (result === Z3_lbool.Z3_L_FALSE) return undefined;
    if (result !== Z3_lbool.Z3_L_TRUE)
      throw new Undecided(`Z3 can't decide: ${Z3.solver_get_reason_unknown(context, solver)}`);
    const model = Z3.solver_get_model(context, solver);
    Z3.model_inc_ref(context, model);
    const values = [...formula.unknowns].map(([name, sort]) => {
      const type = sort === "Real" ? Z3.mk_real_sort(context) : Z3.mk_bool_sort(context);
      const value = Z3.model_eval(
        context,
        model,
        Z3.mk_const(context, Z3.mk_string_symbol(context, name), type),
        true,
      );
      if (value === null) return [name, "?"] as const;
      return [
        name,
        sort === "Real" ? Z3.get_numeral_decimal_string(context, value, 3) : Z3.ast_to_string(context, value),
      ] as const;
    });
    // The others are roundings.
    return Object.fromEntries(values.filter(([name]) => !name.includes(" ")));
  } finally {
    Z3.del_context(context);
  }
}
