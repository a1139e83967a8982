<?php
// The adapter of Symfony Lock: stores on one server, or on several with a majority. Protocol: docs/fault-injection.md#adapters.
require_once 'Symfony/Component/Lock/autoload.php';

use Symfony\Component\Lock\LockFactory;
use Symfony\Component\Lock\LockInterface;
use Symfony\Component\Lock\Store\CombinedStore;
use Symfony\Component\Lock\Store\RedisStore;
use Symfony\Component\Lock\Strategy\ConsensusStrategy;

// Documentation, "The Lock Component", CombinedStore: one RedisStore for each server, and the ConsensusStrategy.
final class Symfony
{
    private LockFactory $factory;
    private LockInterface $lock;

    public function __construct(array $servers)
    {
        $stores = array_map(function (string $server): RedisStore {
            $redis = new Redis();
            $redis->connect(parse_url($server, PHP_URL_HOST), parse_url($server, PHP_URL_PORT));
            return new RedisStore($redis);
        }, $servers);
        $this->factory = new LockFactory(new CombinedStore($stores, new ConsensusStrategy()));
    }

    // The blocking call has no time limit, so this polls at the same interval, 100 ms.
    public function acquire(string $key, int $ttlMs, int $waitMs): array
    {
        $this->lock = $this->factory->createLock($key, $ttlMs / 1000);
        for ($end = now() + $waitMs; !$this->lock->acquire(); usleep(100_000)) {
            if (now() > $end) throw new Exception('acquire answered false');
        }
        return $this->until();
    }

    public function extend(int $ttlMs): array
    {
        $this->lock->refresh($ttlMs / 1000);
        return $this->until();
    }

    public function release(): array
    {
        $this->lock->release();
        return [];
    }

    private function until(): array
    {
        return ['until' => now() + 1000 * $this->lock->getRemainingLifetime()];
    }
}

function now(): float
{
    return hrtime(true) / 1e6;
}

// The component is Debian's package, which has no other record of its version.
function version(): string
{
    return trim((string) shell_exec("dpkg-query -W -f '\${Version}' php-symfony-lock")) ?: 'unknown';
}

// Sends connection warnings to standard error.
ini_set('display_errors', 'stderr');
while (($line = fgets(STDIN)) !== false) {
    $request = json_decode($line, true);
    try {
        if ($request['do'] === 'hello') $library = new Symfony($request['servers']);
        $answer = match ($request['do']) {
            'hello' => ['name' => 'Symfony Lock', 'version' => version(), 'can' => ['extend', 'quorum']],
            'clock' => [],
            'acquire' => $library->acquire($request['key'], $request['ttlMs'], $request['waitMs']),
            'extend' => $library->extend($request['ttlMs']),
            'release' => $library->release(),
        };
    } catch (Throwable $error) {
        $answer = ['ok' => false, 'why' => get_class($error) . ': ' . $error->getMessage()];
    }
    echo json_encode($answer + ['id' => $request['id'], 'at' => now(), 'ok' => true]), "\n";
}
