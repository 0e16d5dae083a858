package broker

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"
)

// WideAppendsInFlight is how many appends of AppendWide run at once. Each needs AppendOverhead.
const WideAppendsInFlight = 4 * MaxAppends

// AppendWide is AppendMany for any number of streams. Equal calls are split equally, so a retry
// with the same key stores nothing twice.
func (s *Session) AppendWide(ctx context.Context, appends []Append) ([]AppendResult, error) {
	if len(appends) <= MaxAppends {
		return s.AppendMany(ctx, appends)
	}
	if err := s.admitAppends(ctx, appends); err != nil {
		return nil, err
	}
	caller := s.caller
	caller.Charged = true // a later part must not be refused for the bytes of the first
	s = &Session{epoch: s.epoch, caller: caller}
	results := make([]AppendResult, len(appends))
	var running errgroup.Group
	running.SetLimit(WideAppendsInFlight / MaxAppends)
	for first := 0; first < len(appends); first += MaxAppends {
		running.Go(func() error {
			part := slices.Clone(appends[first:min(first+MaxAppends, len(appends))])
			key := keyOfPart(part[0].Key, first)
			for i := range part {
				part[i].Key = key
			}
			done, err := s.AppendMany(ctx, part)
			if err != nil { // other parts may be stored, so only these appends fail
				done = slices.Repeat([]AppendResult{{Err: err}}, len(part))
			}
			copy(results[first:], done)
			return nil
		})
	}
	return results, running.Wait()
}

// keyOfPart gives each later part a key of its own, because it is a request of its own to an owner.
func keyOfPart(key string, first int) string {
	if key == "" || first == 0 {
		return key
	}
	return fmt.Sprintf("%x+%d", sha256.Sum256([]byte(key)), first)
}
