package streamops

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

const (
	// maxRuleBytes keeps the rules in one record, with space for the hold.
	maxRuleBytes = catalog.MaxStateValue - 64
	// maxAges bounds the work of expiry, which tracks each distinct age in each chain.
	maxAges = 1000
)

// ErrRuleLimit means that a further rule does not fit. It is also ErrInvalid.
var ErrRuleLimit = fmt.Errorf("%w: too many retention rules", ErrInvalid)

// RuleEdit is the rules with changes that a caller commits together with its own.
type RuleEdit struct {
	Rules   catalog.PrefixRules // without the hold
	version int64
	held    bool
	changes int
	bytes   int
	ages    map[time.Duration]int // how many rules have each
}

func newRuleEdit(rules catalog.PrefixRules) *RuleEdit {
	e := &RuleEdit{Rules: make(catalog.PrefixRules, len(rules)), held: rules.Held(), ages: map[time.Duration]int{}}
	for prefix, age := range rules {
		if prefix != catalog.ExpiryHold {
			e.set(prefix, age)
		}
	}
	return e
}

// CheckRulesFit returns ErrRuleLimit unless a deployment can store all these rules.
func CheckRulesFit(rules catalog.PrefixRules) error {
	e := newRuleEdit(rules)
	if e.bytes > maxRuleBytes || len(e.ages) > maxAges {
		return fmt.Errorf("%w: %d bytes with %d different ages, and the limits are %d and %d", ErrRuleLimit, e.bytes, len(e.ages), maxRuleBytes, maxAges)
	}
	return nil
}

// EditRules reads the rules.
func (m *Manager) EditRules(ctx context.Context) (*RuleEdit, error) {
	rules, version, err := catalog.ReadPrefixRules(ctx, m.state)
	e := newRuleEdit(rules)
	e.version = version
	return e, err
}

// set removes the rule for the age noRule.
func (e *RuleEdit) set(prefix string, age time.Duration) {
	quoted, _ := json.Marshal(prefix)                  // a string cannot fail to encode
	size := len(quoted) + len(":9223372036854775807,") // so that a change of age always fits
	if was, exists := e.Rules[prefix]; exists {
		delete(e.Rules, prefix)
		if e.bytes, e.ages[was] = e.bytes-size, e.ages[was]-1; e.ages[was] == 0 {
			delete(e.ages, was)
		}
	}
	if age != noRule {
		e.Rules[prefix], e.bytes, e.ages[age] = age, e.bytes+size, e.ages[age]+1
	}
}

// Apply adds a change, unless it returns an error.
func (e *RuleEdit) Apply(c RuleChange) (undo func(), err error) {
	if err := segment.CheckStream(c.Prefix); err != nil && c.Prefix != "" {
		return nil, fmt.Errorf("prefix: %w", err)
	}
	was, exists := e.Rules[c.Prefix]
	switch {
	case c.Remove && !exists:
		return nil, fmt.Errorf("%w: %q; see strandline retention ls", ErrNoRule, c.Prefix)
	case c.Remove:
		c.Age = noRule
	case c.Age <= 0:
		return nil, fmt.Errorf("%w: age %v: must be positive", ErrInvalid, c.Age)
	case c.Idle && c.Age == Forever:
		return nil, fmt.Errorf("%w: an idle time cannot be forever; to keep the streams, set the age forever", ErrInvalid)
	}
	switch e.set(c.Prefix, c.rule().Stored()); {
	case !exists && e.bytes > maxRuleBytes:
		err = fmt.Errorf("%w: %d rules fill their 1 MiB; remove one, or set one rule for a shorter prefix with strandline retention set", ErrRuleLimit, len(e.Rules)-1)
	case len(e.ages) > maxAges:
		err = fmt.Errorf("%w: they already have %d different ages; use one that strandline retention ls shows", ErrRuleLimit, maxAges)
	default:
		e.changes++
		return func() {
			e.set(c.Prefix, was)
			e.changes--
		}, nil
	}
	e.set(c.Prefix, was)
	return nil, err
}

// Touch makes the caller's transaction conditional on the rules, even if it changes none.
func (e *RuleEdit) Touch() { e.changes++ }

func (e *RuleEdit) stored() catalog.PrefixRules {
	rules := maps.Clone(e.Rules)
	if e.held {
		rules[catalog.ExpiryHold] = 0
	}
	return rules
}

// Changes returns the conditional update, or nothing if no change was added.
func (e *RuleEdit) Changes() []catalog.StateChange {
	if e.changes == 0 {
		return nil
	}
	value, _ := json.Marshal(e.stored()) // a map of numbers cannot fail to encode
	return []catalog.StateChange{{Key: catalog.PrefixRulesKey, Value: value, Expect: e.version}}
}
