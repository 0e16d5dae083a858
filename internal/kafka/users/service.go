package users

import (
	"context"
	"errors"
	"sync"

	"golang.org/x/sync/semaphore"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/stored/acl"
)

// ErrDisabled is the result of every request to a process that authenticates nobody.
var ErrDisabled = errors.New("users and ACLs need authentication; start the writers with --token-file")

// Service serves the users and ACLs of one process. It is safe for concurrent use.
type Service struct {
	broker   *broker.Broker
	changing *semaphore.Weighted // spares this process's changes conflicts with each other
	loading  *semaphore.Weighted // keeps a slow load from replacing a later one
	outdated chan struct{}       // makes Run load

	mu     sync.Mutex
	loaded loaded
}

// New returns the users and ACLs of a broker. Package stack calls it.
func New(b *broker.Broker) *Service {
	return &Service{broker: b, changing: semaphore.NewWeighted(1), loading: semaphore.NewWeighted(1), outdated: make(chan struct{}, 1)}
}

// Enabled reports whether the process authenticates its callers.
func (s *Service) Enabled() bool { return s.broker.Options().Tokens != nil }

// Session is one request's view of the users and ACLs.
type Session struct {
	service *Service
	caller  *broker.Session
}

// For returns a session with the caller of a broker session.
func (s *Service) For(caller *broker.Session) *Session { return &Session{s, caller} }

func (s *Session) allow(op acl.Operation) error {
	if !s.service.Enabled() {
		return ErrDisabled
	}
	return s.caller.AllowUsers(op)
}

// read returns every acknowledged change. It checks the caller again afterwards, so that a revoked
// administrator cannot restore its rights through a writer that has not polled yet.
func (s *Session) read(ctx context.Context, op acl.Operation) (*acl.Stored, error) {
	if err := s.allow(op); err != nil {
		return nil, err
	}
	stored, err := s.service.load(ctx)
	if err != nil {
		return nil, err
	}
	return stored, s.allow(op)
}
