package streamops

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
)

const shardRetention = "the shard retention"

// Lengthening describes a change of rules after which some rows are kept for longer. The zero value is any other change.
type Lengthening struct {
	Prefix   string
	From, To string
	// Topics is the new retention of the Kafka topics that follow the rule, if it covers any.
	Topics string
}

// String returns a sentence for the user, or "".
func (l Lengthening) String() string {
	if l == (Lengthening{}) {
		return ""
	}
	text := fmt.Sprintf("this lengthens the retention of prefix %q from %s to %s", l.Prefix, l.From, l.To)
	if l.Topics != "" {
		text += ", and that of the Kafka topics that follow it to " + l.Topics
	}
	return text
}

// Lengthening compares what applies to a change's prefix now with what would apply after it. That covers a
// replaced rule, a removed one, and a new one that overrides a shorter prefix or the shard retention.
func (m *Manager) Lengthening(ctx context.Context, c RuleChange) (Lengthening, error) {
	rules, err := m.Rules(ctx)
	if err != nil {
		return Lengthening{}, err
	}
	before := rules.RuleFor(c.Prefix)
	rules[c.Prefix] = c.rule().Stored()
	if c.Remove {
		delete(rules, c.Prefix)
	}
	after := rules.RuleFor(c.Prefix)
	topics, err := topic.LoadPrefix(ctx, m.state)
	if err != nil {
		return Lengthening{}, err
	}
	onlyTopics := topics != "" && strings.HasPrefix(c.Prefix, string(topics))
	if onlyTopics && before.Idle { // it has kept them forever
		return Lengthening{}, nil
	}
	epochs, err := m.cat.Topologies(ctx)
	if err != nil {
		return Lengthening{}, err
	}
	epochs = slices.DeleteFunc(epochs, func(e catalog.Topology) bool { return e.Retention.Keeps() })
	if !keepsLonger(before, after, epochs) {
		return Lengthening{}, nil
	}
	l := Lengthening{Prefix: c.Prefix, From: describeRule(before, epochs), To: describeRule(after, epochs)}
	if onlyTopics || governsTopics(c.Prefix, rules, topics) && !before.Idle {
		l.Topics = describeRule(catalog.Rule{Age: after.RowAge()}, epochs)
	}
	return l, nil
}

// governsTopics reports whether a rule for a prefix is the one that topics without their own would inherit.
func governsTopics(prefix string, rules catalog.PrefixRules, topics topic.Prefix) bool {
	return topics != "" && strings.HasPrefix(string(topics), prefix) && len(rules.RuleFor(string(topics)).Prefix) <= len(prefix)
}

// keepsLonger reports whether any row can outlive its present retention. expiring has the epochs whose
// shard retention deletes rows.
func keepsLonger(before, after catalog.Rule, expiring []catalog.Topology) bool {
	switch {
	case before == after, before.Age == Forever:
		return false
	case after.Age == noRule: // shard retention waits for consumers, and keeps a shard's newest rows
		return true
	case before.Age == noRule:
		return slices.ContainsFunc(expiring, func(e catalog.Topology) bool {
			p := e.Retention
			limitsSize := p.Rows > 0 || p.Bytes > 0 || p.Segments > 0
			return limitsSize || p.Age < after.RowAge()
		})
	}
	return after.Age > before.Age || after.Idle && !before.Idle
}

func describeRule(r catalog.Rule, expiring []catalog.Topology) string {
	switch {
	case r.Idle:
		return FormatAge(r.Age) + " after a stream's last append"
	case r.Age != noRule:
		return FormatAge(r.Age)
	case len(expiring) > 0:
		return shardRetention
	}
	return FormatAge(Forever)
}

// checkTopicsKeepTheirAge refuses an idle rule that would take the place of the age that topics inherit. It
// never deletes a topic, so they would keep their records forever.
func checkTopicsKeepTheirAge(c RuleChange, rules catalog.PrefixRules, topics topic.Prefix) error {
	inherited := rules.RuleFor(string(topics))
	expires := inherited.Age != noRule && inherited.RowAge() != Forever
	if !expires || !governsTopics(c.Prefix, rules, topics) {
		return nil
	}
	age := FormatAge(inherited.Age)
	return fmt.Errorf("%w: Kafka topics inherit the age %s from the prefix %q, and would keep their records forever under this idle rule, so nothing was changed; "+
		"first give them their own rule with strandline retention set %s --age %s", ErrInvalid, age, inherited.Prefix, topics, age)
}
