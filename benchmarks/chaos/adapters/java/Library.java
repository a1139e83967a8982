import java.util.*;

/** A lock library: one process has one lock at a time. */
interface Library {
  /** Returns the library's abilities. */
  List<String> open(List<String> servers);

  String version();

  /** Includes the fencing token, if any. Throws if the lock was not acquired. */
  Map<String, Object> acquire(String key, long ttlMs, long waitMs, boolean keep) throws Exception;

  void release() throws Exception;
}
