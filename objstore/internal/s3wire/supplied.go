package s3wire

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/strandline/strandline/objstore"
)

const (
	// refreshAhead leaves time for several attempts before credentials expire.
	refreshAhead = 5 * time.Minute
	suppliedName = "the program"
)

// ErrTwoSources refuses a configuration that leaves open which identity to use.
var ErrTwoSources = errors.New("the program supplies credentials, so the store cannot also have a profile or keys; remove one of them")

// Supplied caches the credentials of a program's own source. It is safe for concurrent use.
type Supplied struct {
	source   objstore.CredentialSource
	fetching *semaphore.Weighted
	current  atomic.Pointer[suppliedKeys]
}

type suppliedKeys struct {
	keys      objstore.Credentials
	refreshAt time.Time
}

func (k *suppliedKeys) valid() bool {
	return k != nil && (k.keys.Expires.IsZero() || time.Now().Before(k.keys.Expires))
}

func (k *suppliedKeys) fresh() bool {
	return k != nil && (k.keys.Expires.IsZero() || time.Now().Before(k.refreshAt))
}

// NewSupplied does not call the source yet.
func NewSupplied(source objstore.CredentialSource) *Supplied {
	return &Supplied{source: source, fetching: semaphore.NewWeighted(1)}
}

// Get returns the credentials for a request. A failed refresh is an error only once they have expired.
func (s *Supplied) Get(ctx context.Context) (objstore.Credentials, error) {
	old := s.current.Load()
	if old.fresh() {
		return old.keys, nil
	}
	if old.valid() {
		if s.fetching.TryAcquire(1) {
			go s.refresh(old)
		}
		return old.keys, nil
	}
	if err := s.fetching.Acquire(ctx, 1); err != nil {
		return objstore.Credentials{}, err
	}
	defer s.fetching.Release(1)
	if newer := s.current.Load(); newer.valid() {
		return newer.keys, nil
	}
	return s.fetch(ctx)
}

// refresh runs in the background, because minio-go holds up all requests while one gets its credentials.
func (s *Supplied) refresh(old *suppliedKeys) {
	defer s.fetching.Release(1)
	if s.current.Load() != old {
		return
	}
	if _, err := s.fetch(context.Background()); err != nil {
		s.keep(old.keys)
	}
}

// Renew implements the type Renew.
func (s *Supplied) Renew(ctx context.Context, used Signer) error {
	if err := s.fetching.Acquire(ctx, 1); err != nil {
		return err
	}
	defer s.fetching.Release(1)
	if now := s.current.Load(); now != nil && !used.uses(now.keys) {
		return nil
	}
	keys, err := s.fetch(ctx)
	if err == nil && used.uses(keys) {
		return errors.New("the program supplied the same credentials again")
	}
	return err
}

func (s Signer) uses(keys objstore.Credentials) bool {
	return s.AccessKey == keys.AccessKey && s.Token == keys.SessionToken
}

// keep schedules the next refresh for no sooner than half of the remaining time, so that a source
// that fails or repeats itself is not called for every request.
func (s *Supplied) keep(keys objstore.Credentials) {
	ahead := min(refreshAhead, time.Until(keys.Expires)/2)
	s.current.Store(&suppliedKeys{keys: keys, refreshAt: keys.Expires.Add(-ahead)})
}

// fetch hides the caller's context values, or the source's own requests would be traced as the store's.
func (s *Supplied) fetch(caller context.Context) (objstore.Credentials, error) {
	ctx, cancel := context.WithTimeout(context.Background(), SourceTimeout)
	defer cancel()
	defer context.AfterFunc(caller, cancel)()
	keys, err := s.source.Retrieve(ctx)
	switch {
	case err != nil && caller.Err() != nil:
		return objstore.Credentials{}, caller.Err()
	case err != nil:
		return objstore.Credentials{}, SuppliedFailure(err)
	case keys.AccessKey == "" || keys.SecretKey == "":
		return objstore.Credentials{}, &SourceError{
			Source: suppliedName, Kind: objstore.ErrDenied, Detail: "they are incomplete", Next: "set both AccessKey and SecretKey",
		}
	}
	s.keep(keys)
	return keys, nil
}

// SuppliedFailure wraps the error of a program's own source without showing it.
func SuppliedFailure(err error) *SourceError {
	return &SourceError{
		Source: suppliedName, Kind: objstore.ErrUnavailable, cause: err,
		Detail: "its function returned an error, which is not shown because it may contain secrets", Next: "log it in that function",
	}
}
