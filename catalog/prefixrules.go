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
// A negative value is an idle rule (Rule.Stored), which earlier releases reject, so they expire nothing.
type PrefixRules map[string]time.Duration

// Rule is one of the PrefixRules. The zero value is none.
type Rule struct {
	Prefix string
	Age    time.Duration
	// Idle means that a stream is deleted as a whole once its last row has reached the age.
	Idle bool
}

// Stored returns the rule's value in PrefixRules.
func (r Rule) Stored() time.Duration {
	if r.Idle {
		return -r.Age
	}
	return r.Age
}

// RowAge returns the age at which single rows expire. Under an idle rule they never do.
func (r Rule) RowAge() time.Duration {
	if r.Idle {
		return math.MaxInt64
	}
	return r.Age
}

// Rule returns the rule with exactly this prefix. Its age is 0 if there is none.
func (r PrefixRules) Rule(prefix string) Rule {
	return Rule{Prefix: prefix, Age: r[prefix].Abs(), Idle: r[prefix] < 0}
}

// HasIdle reports whether any rule is an idle rule.
func (r PrefixRules) HasIdle() bool {
	for _, stored := range r {
		if stored < 0 {
			return true
		}
	}
	return false
}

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
		valid = valid && (age != 0 || prefix == ExpiryHold)
	}
	if !valid {
		return nil, 0, fmt.Errorf("%w: state record %q is unreadable, so no rows expire; if a newer strandline wrote it, upgrade this process", ErrCorrupt, rec.Key)
	}
	return rules, rec.Version, nil
}

// RuleFor returns the rule with the longest prefix of stream.
func (r PrefixRules) RuleFor(stream string) Rule {
	if r.Held() {
		return Rule{Age: math.MaxInt64}
	}
	for n := len(stream); n >= 0; n-- {
		if _, ok := r[stream[:n]]; ok {
			return r.Rule(stream[:n])
		}
	}
	return Rule{}
}

// Match returns the longest prefix of stream that has a rule, and its RowAge. The age is 0 if none has.
func (r PrefixRules) Match(stream string) (prefix string, age time.Duration) {
	rule := r.RuleFor(stream)
	return rule.Prefix, rule.RowAge()
}

// Longest returns the highest RowAge, or 0 without rules.
func (r PrefixRules) Longest() (longest time.Duration) {
	if r.Held() {
		return math.MaxInt64
	}
	for prefix := range r {
		longest = max(longest, r.Rule(prefix).RowAge())
	}
	return longest
}
