// The adapter of the Go libraries; the argument selects one. Protocol: docs/fault-injection.md#adapters.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"runtime/debug"
	"time"

	"github.com/bsm/redislock"
	"github.com/go-redsync/redsync/v4"
	redsyncredis "github.com/go-redsync/redsync/v4/redis"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"
)

type request struct {
	ID      int      `json:"id"`
	Do      string   `json:"do"`
	Servers []string `json:"servers"`
	Key     string   `json:"key"`
	TTLMs   int      `json:"ttlMs"`
	WaitMs  int      `json:"waitMs"`
}

func (r request) ttl() time.Duration  { return time.Duration(r.TTLMs) * time.Millisecond }
func (r request) wait() time.Duration { return time.Duration(r.WaitMs) * time.Millisecond }

// The expiry; zero if the library has none.
type grant struct {
	until time.Time
}

type library interface {
	open(servers []string) error
	acquire(r request) (grant, error)
	extend(r request) (grant, error)
	release() error
}

func clientOf(server string) (*redis.Client, error) {
	options, err := redis.ParseURL(server)
	if err != nil {
		return nil, err
	}
	return redis.NewClient(options), nil
}

// README, "Usage". The lock reports its expiry.
type redsyncLock struct {
	all   *redsync.Redsync
	mutex *redsync.Mutex
}

func (l *redsyncLock) open(servers []string) error {
	pools := []redsyncredis.Pool{}
	for _, server := range servers {
		client, err := clientOf(server)
		if err != nil {
			return err
		}
		pools = append(pools, goredis.NewPool(client))
	}
	l.all = redsync.New(pools...)
	return nil
}

func (l *redsyncLock) acquire(r request) (grant, error) {
	l.mutex = l.all.NewMutex(r.Key, redsync.WithExpiry(r.ttl()))
	err := l.mutex.Lock()
	return grant{until: l.mutex.Until()}, err
}

func (l *redsyncLock) extend(request) (grant, error) {
	ok, err := l.mutex.Extend()
	return grant{until: l.mutex.Until()}, refused(ok, err)
}

func (l *redsyncLock) release() error {
	return refused(l.mutex.Unlock())
}

func refused(ok bool, err error) error {
	if err == nil && !ok {
		return errors.New("the answer was false")
	}
	return err
}

// Its example "Retry": a linear backoff of 100 ms, for as long as the caller waits. Without a strategy it tries once.
type redislockLock struct {
	client *redislock.Client
	lock   *redislock.Lock
}

func (l *redislockLock) open(servers []string) error {
	client, err := clientOf(servers[0])
	l.client = redislock.New(client)
	return err
}

func (l *redislockLock) acquire(r request) (grant, error) {
	ctx, cancel := context.WithTimeout(context.Background(), r.wait())
	defer cancel()
	retry := redislock.Options{RetryStrategy: redislock.LinearBackoff(100 * time.Millisecond)}
	lock, err := l.client.Obtain(ctx, r.Key, r.ttl(), &retry)
	l.lock = lock
	return grant{}, err
}

func (l *redislockLock) extend(r request) (grant, error) {
	return grant{}, l.lock.Refresh(context.Background(), r.ttl(), nil)
}

func (l *redislockLock) release() error { return l.lock.Release(context.Background()) }

var started = time.Now()

func ms(at time.Time) float64 { return float64(at.Sub(started).Microseconds()) / 1000 }

type fields = map[string]any

func say(message fields) {
	json.NewEncoder(os.Stdout).Encode(message)
}

var locks = map[string]library{"redsync": &redsyncLock{}, "bsm/redislock": &redislockLock{}}

var abilities = map[string][]string{
	"redsync":       {"extend", "quorum"},
	"bsm/redislock": {"extend"},
}

func main() {
	name := os.Args[1]
	for input := json.NewDecoder(os.Stdin); input.More(); {
		var r request
		input.Decode(&r)
		answer := answerTo(name, locks[name], r)
		answer["id"], answer["at"] = r.ID, ms(time.Now())
		say(answer)
	}
}

func answerTo(name string, lock library, r request) fields {
	switch r.Do {
	case "hello":
		answer := outcome(grant{}, lock.open(r.Servers))
		answer["name"], answer["version"], answer["can"] = name, versionOf(name), abilities[name]
		return answer
	case "acquire":
		return outcome(lock.acquire(r))
	case "extend":
		return outcome(lock.extend(r))
	case "release":
		return outcome(grant{}, lock.release())
	}
	return fields{"ok": true}
}

func outcome(got grant, err error) fields {
	if err != nil {
		return fields{"ok": false, "why": err.Error()}
	}
	answer := fields{"ok": true}
	if !got.until.IsZero() {
		answer["until"] = ms(got.until)
	}
	return answer
}

func versionOf(name string) string {
	paths := map[string]string{
		"redsync":       "github.com/go-redsync/redsync/v4",
		"bsm/redislock": "github.com/bsm/redislock",
	}
	info, _ := debug.ReadBuildInfo()
	for _, module := range info.Deps {
		if module.Path == paths[name] {
			return module.Version
		}
	}
	return "unknown"
}
