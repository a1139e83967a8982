"""The adapter of the Python libraries; the argument selects one. Protocol: docs/fault-injection.md#adapters."""

import asyncio
import json
import sys
import time
from importlib.metadata import version


def now():
    return time.monotonic() * 1000


class RedisPy:
    """redis-py's Lock: documentation, "Locks". With `blocking_timeout`, since it waits for ever by default."""

    package, can = "redis", ["extend"]

    def open(self, servers):
        from redis import Redis

        self.redis = Redis.from_url(servers[0])

    def acquire(self, key, ttl_ms, wait_ms, keep):
        self.lock = self.redis.lock(key, timeout=ttl_ms / 1000, blocking_timeout=wait_ms / 1000)
        if not self.lock.acquire():
            raise RuntimeError("acquire answered False")

    def extend(self, ttl_ms):
        self.lock.extend(ttl_ms / 1000, replace_ttl=True)

    def release(self):
        self.lock.release()


class Pottery:
    """README, "Redlock": a lock with `auto_release_time`; `acquire` with a timeout."""

    package, can, redis_key = "pottery", ["extend", "quorum"], "redlock:{key}"

    def open(self, servers):
        from redis import Redis

        self.masters = {Redis.from_url(server) for server in servers}

    def acquire(self, key, ttl_ms, wait_ms, keep):
        from pottery import Redlock

        self.lock = Redlock(key=key, masters=self.masters, auto_release_time=ttl_ms / 1000)
        if not self.lock.acquire(timeout=wait_ms / 1000):
            raise RuntimeError("acquire answered False")

    def extend(self, ttl_ms):
        self.lock.extend()

    def release(self):
        self.lock.release()


class RedlockPy:
    """README, "Usage". The lock reports its validity."""

    package, can = "redlock-py", ["quorum"]

    def open(self, servers):
        from redlock import Redlock

        self.manager = Redlock(servers)

    def acquire(self, key, ttl_ms, wait_ms, keep):
        self.lock = self.manager.lock(key, ttl_ms)
        if not self.lock:
            raise RuntimeError("lock answered False")
        return {"until": now() + self.lock.validity}

    def release(self):
        self.manager.unlock(self.lock)


class Aioredlock:
    """README, "Basic Usage". Without a `lock_timeout` it extends the lock automatically, with a TTL of `internal_lock_timeout`."""

    package, can = "aioredlock", ["extend", "keep", "quorum"]

    def open(self, servers):
        self.servers, self.managers = servers, {}

    async def manager(self, ttl_ms):
        from aioredlock import Aioredlock as Manager

        if ttl_ms not in self.managers:
            self.managers[ttl_ms] = Manager(self.servers, internal_lock_timeout=ttl_ms / 1000)
        return self.managers[ttl_ms]

    async def acquire(self, key, ttl_ms, wait_ms, keep):
        self.current = await self.manager(ttl_ms)
        self.lock = await self.current.lock(key, **({} if keep else {"lock_timeout": ttl_ms / 1000}))

    async def extend(self, ttl_ms):
        await self.current.extend(self.lock, lock_timeout=ttl_ms / 1000)

    async def release(self):
        await self.current.unlock(self.lock)


LIBRARIES = {"redis-py": RedisPy, "pottery": Pottery, "redlock-py": RedlockPy, "aioredlock": Aioredlock}


def answer(library, request):
    if request["do"] == "hello":
        library.open(request["servers"])
        key = getattr(library, "redis_key", "{key}")
        return {"name": sys.argv[1], "version": version(library.package), "can": library.can, "redisKey": key}
    if request["do"] == "acquire":
        return library.acquire(request["key"], request["ttlMs"], request["waitMs"], request["keep"])
    if request["do"] == "extend":
        return library.extend(request["ttlMs"])
    if request["do"] == "release":
        return library.release()
    return None


async def main():
    library = LIBRARIES[sys.argv[1]]()
    while line := await asyncio.to_thread(sys.stdin.readline):
        request = json.loads(line)
        try:
            said = answer(library, request)
            if asyncio.iscoroutine(said):
                said = await said
        except Exception as error:
            said = {"ok": False, "why": f"{type(error).__name__}: {error}"}
        print(json.dumps({"id": request["id"], "ok": True, **(said or {}), "at": now()}), flush=True)


asyncio.run(main())
