package statetable_test

import (
	"context"
	"errors"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/harness/memory"
)

// countingStore counts queries, and returns afterCommit from each write that succeeded.
type countingStore struct {
	catalog.StateStore
	reads, writes int
	afterCommit   error
}

func (s *countingStore) GetState(ctx context.Context, key string) (catalog.StateRecord, error) {
	s.reads++
	return s.StateStore.GetState(ctx, key)
}

func (s *countingStore) GetStates(ctx context.Context, keys []string) (map[string]catalog.StateRecord, error) {
	s.reads++
	return statetable.GetStates(ctx, s.StateStore, keys)
}

func (s *countingStore) UpdateState(ctx context.Context, changes ...catalog.StateChange) ([]catalog.StateRecord, error) {
	s.writes++
	records, err := s.StateStore.UpdateState(ctx, changes...)
	if err != nil {
		return nil, err
	}
	return records, s.afterCommit
}

// set writes as another process would. An empty value deletes the record.
func (s *countingStore) set(t *testing.T, key, value string) {
	t.Helper()
	change := catalog.StateChange{Key: key, Value: []byte(value), Delete: value == "", Expect: catalog.AnyVersion}
	if _, err := s.StateStore.UpdateState(t.Context(), change); err != nil {
		t.Fatal(err)
	}
}

func (s *countingStore) want(t *testing.T, key, value string) {
	t.Helper()
	r, err := s.StateStore.GetState(t.Context(), key)
	if string(r.Value) != value {
		t.Errorf("%s is %q (%v), want %q", key, r.Value, err, value)
	}
}

func TestUpdate(t *testing.T) {
	t.Parallel()
	errRefused := errors.New("refused")
	for name, c := range map[string]struct {
		before, after                string
		rivals                       []string // stored between each attempt's read and write
		skip                         bool
		refusal, afterCommit, result error
		reads, writes                int
	}{
		"missing":           {after: "1", reads: 1, writes: 1},
		"existing":          {before: "4", after: "5", reads: 1, writes: 1},
		"unchanged":         {before: "4", skip: true, after: "4", reads: 1},
		"refused":           {before: "4", refusal: errRefused, result: errRefused, after: "4", reads: 1},
		"corrupt":           {before: "{", result: catalog.ErrCorrupt, after: "{", reads: 1},
		"conflicts":         {rivals: []string{"10", "20"}, after: "21", reads: 3, writes: 3},
		"deleted meanwhile": {before: "4", rivals: []string{""}, after: "1", reads: 2, writes: 2},
		"lost response":     {afterCommit: catalog.ErrAmbiguous, result: catalog.ErrAmbiguous, after: "1", reads: 1, writes: 1},
	} {
		t.Run(name, func(t *testing.T) {
			s := &countingStore{StateStore: memory.New(memory.Options{}), afterCommit: c.afterCommit}
			s.set(t, "k", c.before)
			err := statetable.Update(t.Context(), s, "k", func(n *int, exists bool) (bool, error) {
				if exists != (*n != 0) {
					t.Errorf("exists is %t for the value %d", exists, *n)
				}
				if s.writes < len(c.rivals) {
					s.set(t, "k", c.rivals[s.writes])
				}
				*n++
				return !c.skip, c.refusal
			})
			if !errors.Is(err, c.result) || s.reads != c.reads || s.writes != c.writes {
				t.Errorf("%v after %d reads and %d writes, want %v after %d and %d", err, s.reads, s.writes, c.result, c.reads, c.writes)
			}
			s.want(t, "k", c.after)
		})
	}
}

func TestUpdateAllIsOneTransaction(t *testing.T) {
	t.Parallel()
	s := &countingStore{StateStore: memory.New(memory.Options{})}
	keys := []string{"first", "skipped", "contended"}
	err := statetable.UpdateAll(t.Context(), s, keys, func(i int, n *int, _ bool) (bool, error) {
		if s.writes == 0 {
			s.set(t, "contended", "10")
		}
		*n++
		return keys[i] != "skipped", nil
	})
	if err != nil || s.reads != 2 || s.writes != 2 {
		t.Errorf("%v after %d reads and %d writes, want two of each", err, s.reads, s.writes)
	}
	s.want(t, "first", "1")
	s.want(t, "skipped", "")
	s.want(t, "contended", "11")
}

func TestRetryPolicy(t *testing.T) {
	t.Parallel()
	const stopAt = 10
	errStopped := errors.New("stopped")
	always := func(error) bool { return true }
	for name, c := range map[string]struct {
		policy          statetable.RetryPolicy
		failure, result error
		attempts        int
	}{
		"cancelled":     {statetable.RetryPolicy{}, catalog.ErrConflict, errStopped, stopAt},
		"limited":       {statetable.RetryPolicy{Attempts: 3}, catalog.ErrConflict, catalog.ErrConflict, 3},
		"session ended": {statetable.RetryPolicy{}, catalog.ErrSessionEnded, catalog.ErrSessionEnded, 1},
		"own test":      {statetable.RetryPolicy{Attempts: 2, On: always}, catalog.ErrNotFound, catalog.ErrNotFound, 2},
		"success":       {statetable.RetryPolicy{On: always}, nil, nil, 1},
		"ambiguous":     {statetable.RetryPolicy{On: always}, errors.Join(catalog.ErrConflict, catalog.ErrAmbiguous), catalog.ErrAmbiguous, 1},
	} {
		ctx, cancel := context.WithCancelCause(t.Context())
		attempts := 0
		attempt := func() error {
			attempts++
			if attempts == stopAt {
				cancel(errStopped)
			}
			return c.failure
		}
		if err := c.policy.Run(ctx, attempt); !errors.Is(err, c.result) || attempts != c.attempts {
			t.Errorf("%s: %v after %d attempts, want %v after %d", name, err, attempts, c.result, c.attempts)
		}
		cancel(errStopped)
		if err := c.policy.Run(ctx, attempt); !errors.Is(err, errStopped) || attempts != c.attempts {
			t.Errorf("%s: with an ended context, %v after %d attempts", name, err, attempts-c.attempts)
		}
	}
}
