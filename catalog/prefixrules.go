package catalog

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"time"
)

// PrefixRulesKey is the state record that holds PrefixRules as JSON.
const PrefixRulesKey = "retention/rules"

// PrefixRules maps a stream name prefix to how long rows are kept after they arrive.
type PrefixRules map[string]time.Duration

// ExpiryHold is a key of PrefixRules that keeps all rows forever. A rebuild adds it if a rule may
// have been lost. Its age is 0, which earlier releases reject, so they expire nothing either.
const ExpiryHold = "~hold"

// Held reports whether the rules have the key ExpiryHold.
func (r PrefixRules) Held() bool {
	_, held := r[ExpiryHold]
	return held
}

// ReadPrefixRules returns the rules and the version of their record, which is 0 if none was ever set.
func ReadPrefixRules(ctx context.Context, s StateStore) (rules PrefixRules, version int64, err error) {
	rec, err := s.GetState(ctx, PrefixRulesKey)
	if errors.Is(err, ErrNotFound) {
		return PrefixRules{}, 0, nil
	}
	if err != nil {
		return nil, 0, fmt.Errorf("read the retention rules: %w", err)
	}
	valid := json.Unmarshal(rec.Value, &rules) == nil && rules != nil
	for prefix, age := range rules {
		valid = valid && (age > 0 || prefix == ExpiryHold)
	}
	if !valid {
		return nil, 0, fmt.Errorf("%w: state record %q is unreadable, so no rows expire; if a newer strandline wrote it, upgrade this process", ErrCorrupt, rec.Key)
	}
	return rules, rec.Version, nil
}

// Match returns the longest prefix of stream that has a rule, and its age. The age is 0 if none has.
func (r PrefixRules) Match(stream string) (prefix string, age time.Duration) {
	if r.Held() {
		return "", math.MaxInt64
	}
	for n := len(stream); n >= 0; n-- {
		if age, ok := r[stream[:n]]; ok {
			return stream[:n], age
		}
	}
	return "", 0
}

// Longest returns the highest age, or 0 without rules.
func (r PrefixRules) Longest() (longest time.Duration) {
	if r.Held() {
		return math.MaxInt64
	}
	for _, age := range r {
		longest = max(longest, age)
	}
	return longest
}
