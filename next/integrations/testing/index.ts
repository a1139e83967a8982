/** `holdfast/testing`: a locker for the tests of programs that use locks. */
export { createTestLocker, type Refusal, type TestLocker, type TestLockerOptions } from "./test-locker.ts";
