import java.util.*;
import java.util.concurrent.TimeUnit;
import org.redisson.Redisson;
import org.redisson.api.*;
import org.redisson.config.Config;

/** Redisson's locks, by their names. */
class RedissonLocks implements Library {
  static final Map<String, List<String>> CAN =
      Map.of(
          "Redisson RLock", List.of("keep"),
          "Redisson MultiLock", List.of("keep", "quorum"),
          "Redisson FencedLock", List.of("keep", "fence"));
  final String name;
  List<String> servers;

  /** The watchdog's timeout is a client setting, so each TTL has its own clients. */
  final Map<Long, List<RedissonClient>> clients = new HashMap<>();

  RLock held;

  RedissonLocks(String name) {
    this.name = name;
  }

  public List<String> open(List<String> all) {
    servers = name.endsWith("MultiLock") ? all : all.subList(0, 1);
    clientsFor(10_000);
    return CAN.get(name);
  }

  public String version() {
    return String.valueOf(Redisson.class.getPackage().getImplementationVersion());
  }

  List<RedissonClient> clientsFor(long watchdogMs) {
    return clients.computeIfAbsent(watchdogMs, ms -> servers.stream().map(server -> client(server, ms)).toList());
  }

  static RedissonClient client(String server, long watchdogMs) {
    Config config = new Config();
    config.setLockWatchdogTimeout(watchdogMs);
    config.useSingleServer().setAddress(server);
    return Redisson.create(config);
  }

  /** Without a lease time, the watchdog extends the lock until it is released. */
  public Map<String, Object> acquire(String key, long ttlMs, long waitMs, boolean keep) throws Exception {
    List<RedissonClient> all = clientsFor(ttlMs);
    long leaseMs = keep ? -1 : ttlMs;
    if (name.endsWith("FencedLock")) {
      RFencedLock lock = all.get(0).getFencedLock(key);
      Long fence = lock.tryLockAndGetToken(waitMs, leaseMs, TimeUnit.MILLISECONDS);
      if (fence == null) throw new Exception("tryLockAndGetToken answered null");
      held = lock;
      return Map.of("fence", fence);
    }
    RLock[] locks = all.stream().map(each -> each.getLock(key)).toArray(RLock[]::new);
    RLock lock = locks.length == 1 ? locks[0] : all.get(0).getMultiLock(locks);
    if (!lock.tryLock(waitMs, leaseMs, TimeUnit.MILLISECONDS)) throw new Exception("tryLock answered false");
    held = lock;
    return Map.of();
  }

  public void release() {
    held.unlock();
  }
}
