package topic

import (
	"context"
	"encoding/json"
	"slices"
	"strings"

	"github.com/strandline/strandline/catalog"
)

// A topic whose only policy is compact has a retention rule with the age Never, which overrides
// shorter prefixes and shard retention. It is stored in one transaction with the policy, and no
// rule with a longer prefix may expire a partition.

// PartitionRules returns, in order, the rules that expire only some partitions of a topic.
func PartitionRules(rules catalog.PrefixRules, streams string) (found []string) {
	for prefix, age := range rules {
		if age != Never && strings.HasPrefix(prefix, streams) && PrefixOf(streams+"0").Has(prefix) {
			found = append(found, prefix)
		}
	}
	slices.Sort(found)
	return found
}

// ExemptedAt returns the topic whose exemption a rule for a prefix would replace or override, or "".
func ExemptedAt(ctx context.Context, state catalog.StateStore, rules catalog.PrefixRules, prefix string) (string, error) {
	if strings.HasSuffix(prefix, "/") {
		prefix += "0"
	}
	p := PrefixOf(prefix)
	name, _, ok := p.Parse(prefix)
	if !ok || rules[p.Streams(name)] != Never {
		return "", nil
	}
	if recorded, err := LoadPrefix(ctx, state); err != nil || recorded != p {
		return "", err
	}
	c, _, err := p.LoadCompacted(ctx, state, name)
	if c.Expires {
		return "", nil
	}
	return c.Name, err
}

// RestoreExemptions completes the rules among the state records of a rebuild, because the journal
// can have a topic without its rule. It leaves unreadable rules, which stop all expiry.
func RestoreExemptions(state map[string][]byte) {
	rules, changed := catalog.PrefixRules{}, false
	if stored, exists := state[catalog.PrefixRulesKey]; exists && (json.Unmarshal(stored, &rules) != nil || rules == nil) {
		return
	}
	p := Prefix(state[PrefixKey])
	defaults, _ := decodeDefaults(catalog.StateRecord{Version: 1, Value: state[DefaultsKey]}) // missing, or reported by their users
	exempt := func(name string) bool {
		c, ok, _ := p.decodeCompacted(catalog.StateRecord{Version: 1, Value: state[TopicKeys+name]}, defaults) // its users report an unreadable topic
		return ok && !c.Expires
	}
	for prefix, age := range rules {
		if name, _, ok := p.Parse(prefix); ok && age != Never && exempt(name) {
			rules[prefix], changed = Never, true
		}
	}
	for key := range state {
		if name, ok := strings.CutPrefix(key, TopicKeys); ok && rules[p.Streams(name)] != Never && exempt(name) {
			rules[p.Streams(name)], changed = Never, true
		}
	}
	if changed {
		state[catalog.PrefixRulesKey], _ = json.Marshal(rules) // a map of numbers cannot fail to encode
	}
}
