/** Replace this with `export const db = new pg.Pool()`. It talks to the database of once.test.ts. */
export const db = {
  // oxlint-disable-next-line typescript/no-explicit-any -- pg has the same type.
  async query(sql: string, values: readonly unknown[]): Promise<{ rows: any[] }> {
    const answer = await fetch(`${process.env["TEST_URL"]}/db`, {
      method: "POST",
      body: JSON.stringify({ sql, values }),
    });
    if (!answer.ok) throw new Error(await answer.text());
    return (await answer.json()) as { rows: unknown[] };
  },
};
