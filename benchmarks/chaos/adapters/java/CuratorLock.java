import java.util.*;
import java.util.concurrent.TimeUnit;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.retry.ExponentialBackoffRetry;
import org.apache.zookeeper.Version;

/** Curator's InterProcessMutex on ZooKeeper. */
class CuratorLock implements Library {
  /** The session lasts as long as the process, even if the scenario wants no extension, so the reported expiry is far away. */
  static final double FAR_AWAY_MS = 24 * 3_600_000;

  String servers;

  /** The ttl is the session's, so each ttl has a client of its own. */
  final Map<Long, CuratorFramework> clients = new HashMap<>();

  /** The recipe recommends reusing the instance. */
  final Map<String, InterProcessMutex> mutexes = new HashMap<>();

  InterProcessMutex held;

  public List<String> open(List<String> all) {
    servers = String.join(",", all);
    return List.of("keep", "loss", "quorum");
  }

  public String version() {
    return CuratorFramework.class.getPackage().getImplementationVersion() + " on ZooKeeper " + Version.getVersion();
  }

  /** With the retry policy of Curator's first example. */
  CuratorFramework client(long ttlMs) {
    CuratorFramework client =
        CuratorFrameworkFactory.newClient(servers, (int) ttlMs, 15_000, new ExponentialBackoffRetry(1000, 3));
    // The recipe recommends watching for SUSPENDED and LOST: after either, the lock is uncertain.
    client
        .getConnectionStateListenable()
        .addListener((same, state) -> {
          if (!state.isConnected()) Main.lost("the connection is " + state);
        });
    client.start();
    return client;
  }

  public Map<String, Object> acquire(String key, long ttlMs, long waitMs, boolean keep) throws Exception {
    CuratorFramework client = clients.computeIfAbsent(ttlMs, this::client);
    InterProcessMutex mutex =
        mutexes.computeIfAbsent(key + " " + ttlMs, same -> new InterProcessMutex(client, "/" + key));
    if (!mutex.acquire(waitMs, TimeUnit.MILLISECONDS)) throw new Exception("acquire answered false");
    held = mutex;
    return Map.of("until", Main.now() + FAR_AWAY_MS);
  }

  public void release() throws Exception {
    held.release();
  }
}
