package streamops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/segment"
)

const (
	// protectedKey holds the protected prefixes as a sorted JSON array.
	protectedKey = statetable.Retention + "protected"
	// maxProtected bounds a record that every delete reads.
	maxProtected = 1000
)

// ProtectedPrefixes returns the protected prefixes in order.
func (m *Manager) ProtectedPrefixes(ctx context.Context) ([]string, error) {
	prefixes := []string{}
	_, err := statetable.Load(ctx, m.state, protectedKey, &prefixes)
	return prefixes, err
}

// Protect turns on the protection of a prefix. The empty prefix matches every stream.
func (m *Manager) Protect(ctx context.Context, prefix string) error {
	if err := segment.CheckStream(prefix); err != nil && prefix != "" {
		return fmt.Errorf("prefix: %w", err)
	}
	return m.updateProtected(ctx, func(prefixes []string) ([]string, error) {
		i, exists := slices.BinarySearch(prefixes, prefix)
		if exists {
			return prefixes, nil
		}
		if len(prefixes) >= maxProtected {
			return nil, fmt.Errorf("%w: %d prefixes are already protected; remove one with strandline retention unprotect", ErrInvalid, maxProtected)
		}
		return slices.Insert(prefixes, i, prefix), nil
	})
}

// Unprotect turns off the protection of exactly this prefix, or returns ErrNoRule.
func (m *Manager) Unprotect(ctx context.Context, prefix string) error {
	err := m.updateProtected(ctx, func(prefixes []string) ([]string, error) {
		i, exists := slices.BinarySearch(prefixes, prefix)
		if !exists {
			return nil, notProtected(prefixes, prefix)
		}
		return slices.Delete(prefixes, i, i+1), nil
	})
	if errors.Is(err, ErrNoRule) {
		return cmp.Or(m.resumeDelete(ctx, protectedKey), err)
	}
	return err
}

// updateProtected also writes an unchanged list, because its journal entry may have failed the last time.
func (m *Manager) updateProtected(ctx context.Context, update func([]string) ([]string, error)) error {
	return journal.BatchResumable(ctx, func(ctx context.Context) error {
		return statetable.Update(ctx, m.state, protectedKey, func(prefixes *[]string, _ bool) (write bool, err error) {
			*prefixes, err = update(*prefixes)
			return true, err
		})
	})
}

func notProtected(protected []string, prefix string) error {
	for _, covering := range protected {
		if strings.HasPrefix(prefix, covering) {
			return fmt.Errorf("%w: %.200q is not a protected prefix, but %q covers it; to turn that off, run strandline retention unprotect %[3]q", ErrNoRule, prefix, covering)
		}
	}
	return fmt.Errorf("%w: %.200q is not a protected prefix; list them with strandline retention protect", ErrNoRule, prefix)
}
