package login

import (
	"context"
	"fmt"
	"time"
)

// watch is a connection that logged in with a user's password.
type watch struct {
	credential CredentialVersion
	revoked    func()
	replaced   func() // nil once it was called
}

// Admit begins the session of the client at a HOST:PORT. Until stop is called, it calls revoked once
// if the identity's token or credential stops being valid. If the session must end only because its
// password was replaced, it calls replaced instead, and revoked may still follow. Neither may block or
// call the service. expires is zero for a session without an end.
//
// The expiry of an OAuth token is not reported. Clients renew a session only when they have a request
// to send, so the caller keeps the connection and checks Identity.Expired before each request.
func (s *Service) Admit(id Identity, from string, revoked, replaced func()) (stop func(), expires time.Time, err error) {
	switch {
	case id.Principal == "" && s.tokens != nil:
		return s.tokens.Connect(id.Token, from, revoked)
	case id.Credential != CredentialVersion{}:
		stop, err = s.addWatch(&watch{id.Credential, revoked, replaced})
		return stop, time.Time{}, err
	}
	return func() {}, id.Expires, nil
}

// addWatch reads the directory under the lock, so that either it or revokeReplaced sees each change.
func (s *Service) addWatch(w *watch) (stop func(), _ error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if snapshot := s.directory.Current(); snapshot == nil || !w.credential.isIn(snapshot) {
		// The new credential may have the same password, so the client should try again.
		return nil, fmt.Errorf("%w: the user's credential changed during the login", ErrUnavailable)
	}
	s.watches[w] = struct{}{}
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.watches, w)
	}, nil
}

// Run revokes the sessions whose credential is deleted or replaced, until ctx ends.
func (s *Service) Run(ctx context.Context) {
	for {
		changed := s.directory.Changed()
		s.revokeReplaced()
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

func (s *Service) revokeReplaced() {
	s.mu.Lock()
	defer s.mu.Unlock()
	snapshot := s.directory.Current()
	if snapshot == nil { // no principal is served until the next one
		return
	}
	s.passwords.forgetReplaced(snapshot)
	for w := range s.watches {
		fate := w.credential.fateIn(snapshot)
		staysOpen := fate == unchanged || fate == replaced && s.KeepSessions
		switch {
		case fate == deleted:
			delete(s.watches, w)
			w.revoked()
		case !staysOpen && w.replaced != nil:
			w.replaced()
			w.replaced = nil
		}
	}
}
