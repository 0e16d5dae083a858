package login

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"maps"
	"net"
	"runtime"
	"sync"

	"golang.org/x/sync/semaphore"

	"github.com/strandline/strandline/internal/kafka/stored/acl"
)

// passwords verifies PLAIN passwords, the only login for which the server runs PBKDF2.
type passwords struct {
	key []byte // random, and only in this process's memory
	// A login waits in the queue that its host hashes to, and then for a core. Many logins from one
	// host therefore delay another host's by only one.
	queues [256]*semaphore.Weighted
	cores  *semaphore.Weighted

	mu sync.Mutex
	// verified has keyed hashes of correct passwords, so that a client that reconnects never queues.
	verified map[CredentialVersion][]byte
}

var errQueued = fmt.Errorf("%w: too many PLAIN logins are waiting; look for clients with a wrong password, or use SCRAM", ErrUnavailable)

func newPasswords() *passwords {
	p := &passwords{key: []byte(rand.Text()), verified: map[CredentialVersion][]byte{}}
	p.cores = semaphore.NewWeighted(int64(max(1, runtime.GOMAXPROCS(0)/4)))
	for i := range p.queues {
		p.queues[i] = semaphore.NewWeighted(1)
	}
	return p
}

// verify returns the candidate that has the password, or errCredentials after it has tried them all.
func (p *passwords) verify(ctx context.Context, from, password string, candidates []credential) (credential, error) {
	if c, ok := p.recall(password, candidates); ok {
		return c, nil
	}
	host, _, _ := net.SplitHostPort(from)
	queue := p.queues[keyedHash(sha256.New, p.key, host)[0]]
	if queue.Acquire(ctx, 1) != nil {
		return credential{}, errQueued
	}
	defer queue.Release(1)
	if p.cores.Acquire(ctx, 1) != nil {
		return credential{}, errQueued
	}
	defer p.cores.Release(1)
	if c, ok := p.recall(password, candidates); ok { // a user's clients often start together
		return c, nil
	}
	for _, c := range candidates {
		if c.matches(password) {
			p.remember(password, c)
			return c, nil
		}
	}
	return credential{}, errCredentials
}

func (p *passwords) digest(password string, c credential) []byte {
	return keyedHash(sha256.New, p.key, string(c.StoredKey)+password)
}

func (p *passwords) recall(password string, candidates []credential) (credential, bool) {
	for _, c := range candidates {
		p.mu.Lock()
		known := p.verified[c.version()]
		p.mu.Unlock()
		if hmac.Equal(known, p.digest(password, c)) {
			return c, true
		}
	}
	return credential{}, false
}

func (p *passwords) remember(password string, c credential) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.verified[c.version()] = p.digest(password, c)
}

// forgetReplaced limits the cache to one entry per stored credential.
func (p *passwords) forgetReplaced(snapshot *acl.Snapshot) {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.verified, func(v CredentialVersion, _ []byte) bool { return !v.isIn(snapshot) })
}
