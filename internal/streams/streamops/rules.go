package streamops

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/timetext"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/kafka/stored/acl"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/recovery/journal"
)

// Forever is the age of a rule that exempts its streams from expiry.
const Forever time.Duration = math.MaxInt64

// ErrNoRule means that no rule has exactly the given prefix.
var ErrNoRule = errors.New("no such retention rule")

// ParseAge reads a positive duration such as 7d, or "forever".
func ParseAge(text string) (time.Duration, error) {
	if text == "forever" {
		return Forever, nil
	}
	age, err := timetext.ParseDuration(text)
	if errors.Is(err, timetext.ErrRange) {
		return 0, fmt.Errorf("%w, or forever", err)
	}
	if err != nil || age <= 0 {
		return 0, errors.New("use a positive duration such as 12h, 7d or 1y, or forever")
	}
	return age, nil
}

// FormatAge is the inverse of ParseAge.
func FormatAge(age time.Duration) string {
	if age == Forever {
		return "forever"
	}
	if year := 365 * 24 * time.Hour; age%year == 0 {
		return fmt.Sprintf("%dy", age/year)
	}
	return timetext.FormatDuration(age)
}

// Rules returns all retention rules, whether or not expiry is on hold.
func (m *Manager) Rules(ctx context.Context) (catalog.PrefixRules, error) {
	rules, _, err := catalog.ReadPrefixRules(ctx, m.state)
	delete(rules, catalog.ExpiryHold)
	return rules, err
}

// ConfirmRules ends the hold that a rebuild put on expiry, and reports whether there was one.
// The same transaction ends the suspension of Kafka's users and ACLs.
func (m *Manager) ConfirmRules(ctx context.Context) (held bool, err error) {
	err = statetable.Retry(ctx, func() error {
		change, err := m.prepareRules(ctx, func(rules catalog.PrefixRules) (catalog.PrefixRules, error) {
			held = rules.Held()
			delete(rules, catalog.ExpiryHold)
			return rules, nil
		})
		if err != nil {
			return err
		}
		admit, err := acl.EndSuspension(ctx, m.state)
		if err != nil {
			return err
		}
		return journal.Batch(ctx, func(ctx context.Context) error {
			err := m.putDurably(ctx, append(admit, change)...)
			if err != nil || !held {
				return err
			}
			return m.cat.Audit(ctx, "retention-confirm", "all rules", "expiry resumed")
		})
	})
	return held, err
}

// RuleChange sets or removes the rule for a prefix. The empty prefix matches every stream.
type RuleChange struct {
	Prefix string
	Age    time.Duration
	Idle   bool // as in catalog.Rule
	Remove bool
}

func (c RuleChange) rule() catalog.Rule {
	return catalog.Rule{Prefix: c.Prefix, Age: c.Age, Idle: c.Idle}
}

// ParseIdle reads the time of an idle rule, such as 7d.
func ParseIdle(text string) (time.Duration, error) {
	idle, err := timetext.ParseDuration(text)
	if errors.Is(err, timetext.ErrRange) {
		return 0, err
	}
	if err != nil || idle <= 0 {
		return 0, errors.New("use a positive duration such as 12h, 7d or 1y")
	}
	return idle, nil
}

// checkIdleRule refuses an idle rule that names only topics, or that would end their expiry.
func (m *Manager) checkIdleRule(ctx context.Context, c RuleChange, rules catalog.PrefixRules) error {
	topics, err := topic.LoadPrefix(ctx, m.state)
	if err != nil {
		return err
	}
	if topics != "" && strings.HasPrefix(c.Prefix, string(topics)) {
		return fmt.Errorf("%w: prefix %q belongs to Kafka topics, which an idle rule never deletes; set an age, or the topic's retention.ms", ErrInvalid, c.Prefix)
	}
	return checkTopicsKeepTheirAge(c, newRuleEdit(rules).Rules, topics)
}

// applyTo returns a changed copy of rules.
func (c RuleChange) applyTo(rules catalog.PrefixRules) (catalog.PrefixRules, error) {
	e := newRuleEdit(rules)
	_, err := e.Apply(c)
	return e.stored(), err
}

// applyChecked is applyTo, but refuses a change that would let a compacted topic expire. A topic that
// gets that policy meanwhile also writes the rules, so the caller's update then conflicts.
func (m *Manager) applyChecked(ctx context.Context, c RuleChange, rules catalog.PrefixRules) (catalog.PrefixRules, error) {
	if c.Idle {
		if err := m.checkIdleRule(ctx, c, rules); err != nil {
			return nil, err
		}
	}
	name, err := topic.ExemptedAt(ctx, m.state, rules, c.Prefix)
	if err != nil {
		return nil, err
	}
	if name != "" && (c.Remove && strings.HasSuffix(c.Prefix, "/") || !c.Remove && c.Age != Forever) {
		return nil, fmt.Errorf("%w: topic %q is compacted and never expires; to allow that, run strandline topics alter %s --set cleanup.policy=compact,delete", ErrInvalid, name, name)
	}
	return c.applyTo(rules)
}

// ChangeRule stores a change. It takes effect at the next run of Expire.
func (m *Manager) ChangeRule(ctx context.Context, c RuleChange) error {
	err := m.updateRules(ctx, func(rules catalog.PrefixRules) (catalog.PrefixRules, error) { return m.applyChecked(ctx, c, rules) })
	if errors.Is(err, ErrNoRule) {
		return cmp.Or(m.resumeDelete(ctx, catalog.PrefixRulesKey), err)
	}
	return err
}

func (m *Manager) updateRules(ctx context.Context, update func(catalog.PrefixRules) (catalog.PrefixRules, error)) error {
	return statetable.Retry(ctx, func() error {
		change, err := m.prepareRules(ctx, update)
		if err != nil {
			return err
		}
		return m.putDurably(ctx, change)
	})
}

func (m *Manager) prepareRules(ctx context.Context, update func(catalog.PrefixRules) (catalog.PrefixRules, error)) (catalog.StateChange, error) {
	rules, version, err := catalog.ReadPrefixRules(ctx, m.state)
	if err == nil {
		rules, err = update(rules)
	}
	if err != nil {
		return catalog.StateChange{}, err
	}
	value, err := json.Marshal(rules)
	return catalog.StateChange{Key: catalog.PrefixRulesKey, Value: value, Expect: version}, err
}

// Expiring is an amount of data that is due to expire. Partly expired refs are prorated.
type Expiring struct {
	Streams int   `json:"streams"`
	Rows    int64 `json:"rows"`
	Bytes   int64 `json:"bytes"`
}

// PreviewRule reports what would expire now from the streams that a change affects. It stores nothing.
func (m *Manager) PreviewRule(ctx context.Context, c RuleChange) (Expiring, error) {
	return m.PreviewRuleWith(ctx, c, func(string) bool { return false })
}

// PreviewRuleWith is PreviewRule for a caller that knows which streams have unpublished rows, and so are not idle.
func (m *Manager) PreviewRuleWith(ctx context.Context, c RuleChange, hasUnpublished func(stream string) bool) (Expiring, error) {
	before, err := m.Rules(ctx)
	if err != nil {
		return Expiring{}, err
	}
	after, err := m.applyChecked(ctx, c, before)
	if err != nil {
		return Expiring{}, err
	}
	before[c.Prefix] = Forever // so that Match finds it
	applies := after.RuleFor(c.Prefix)
	if exemptAll(after); applies.Age != noRule {
		after[applies.Prefix] = applies.Stored()
	}
	return m.preview(ctx, after, nil, func(stream string) bool {
		prefix, age := before.Match(stream)
		affected := age != 0 && prefix == c.Prefix
		return affected && (!applies.Idle || !hasUnpublished(stream))
	})
}

// PreviewPolicy reports what would expire now if every epoch had this shard retention. It stores nothing.
func (m *Manager) PreviewPolicy(ctx context.Context, policy catalog.Retention) (Expiring, error) {
	rules, err := m.Rules(ctx)
	if err != nil {
		return Expiring{}, err
	}
	exemptAll(rules)
	return m.preview(ctx, rules, &policy, func(string) bool { return true })
}

// exemptAll keeps a preview from reading the refs that only other rules make due.
func exemptAll(rules catalog.PrefixRules) {
	for prefix := range rules {
		rules[prefix] = Forever
	}
}

func (m *Manager) preview(ctx context.Context, rules catalog.PrefixRules, policy *catalog.Retention, include func(stream string) bool) (Expiring, error) {
	var size Size
	streams := map[string]bool{}
	run := expiry{Manager: m, rules: rules, policy: policy, visit: func(spans []expiredSpan) error {
		for _, s := range spans {
			if include(s.ref.Stream) {
				streams[s.ref.Stream] = true
				size.add(s.ref, s.first, s.last)
			}
		}
		return nil
	}}
	run.visitIdle = func(idle []catalog.Stream) error {
		var names []string
		for i := range idle {
			if name := idle[i].Name; include(name) && !streams[name] {
				streams[name], names = true, append(names, name)
			}
		}
		return size.addStreams(ctx, m.cat, names)
	}
	chains, err := m.cat.Chains(ctx)
	if err == nil {
		err = run.begin(ctx)
	}
	if err == nil {
		err = run.scanChains(ctx, chains, nil)
	}
	return Expiring{Streams: len(streams), Rows: size.Rows, Bytes: size.Bytes}, err
}
