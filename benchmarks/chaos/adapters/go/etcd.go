// etcd's lock: its package "concurrency", as its own example uses it.
package main

import (
	"context"
	"time"

	"go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

// The session renews its lease while the process lives, even if the scenario wants no extension, so the reported expiry is far away.
const farAway = 24 * time.Hour

type etcdLock struct {
	client  *clientv3.Client
	session *concurrency.Session
	ttl     time.Duration
	mutex   *concurrency.Mutex
}

func (l *etcdLock) open(servers []string) (err error) {
	l.client, err = clientv3.New(clientv3.Config{Endpoints: servers, DialTimeout: 5 * time.Second})
	return err
}

func (l *etcdLock) serverVersion() string {
	status, err := l.client.Status(context.Background(), l.client.Endpoints()[0])
	if err != nil {
		return err.Error()
	}
	return status.Version
}

func (l *etcdLock) acquire(r request) (grant, error) {
	ctx, cancel := context.WithTimeout(context.Background(), r.wait())
	defer cancel()
	if err := l.renew(ctx, r.ttl()); err != nil {
		return grant{}, err
	}
	l.mutex = concurrency.NewMutex(l.session, r.Key)
	if err := l.mutex.Lock(ctx); err != nil {
		return grant{}, err
	}
	return grant{until: time.Now().Add(farAway), fence: l.mutex.Header().Revision}, nil
}

// One session for all locks of the process, until it ends or another ttl is wanted.
func (l *etcdLock) renew(ctx context.Context, ttl time.Duration) error {
	if l.session != nil && l.ttl == ttl {
		select {
		case <-l.session.Done():
		default:
			return nil
		}
	}
	lease, err := l.client.Grant(ctx, int64(ttl.Seconds()))
	if err != nil {
		return err
	}
	session, err := concurrency.NewSession(l.client, concurrency.WithLease(lease.ID))
	if err != nil {
		return err
	}
	l.session, l.ttl = session, ttl
	go func() {
		<-session.Done()
		say(fields{"event": "lost", "at": ms(time.Now()), "why": "the session is done"})
	}()
	return nil
}

func (l *etcdLock) extend(request) (grant, error) {
	_, err := l.client.KeepAliveOnce(context.Background(), l.session.Lease())
	return grant{until: time.Now().Add(farAway)}, err
}

func (l *etcdLock) release() error { return l.mutex.Unlock(context.Background()) }
