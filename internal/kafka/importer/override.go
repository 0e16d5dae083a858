package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/strandline/strandline/internal/kafka/stored/importwire"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
)

// Overrides replace or drop configs of the source. The zero value has none.
type Overrides struct {
	byTopic map[string][]setting // "" is every topic
}

// ParseOverrides takes the values of --set, as [TOPIC:]NAME=VALUE, and of --reset, as [TOPIC:]NAME.
func ParseOverrides(set, reset []string) (Overrides, error) {
	o := Overrides{map[string][]setting{}}
	for _, text := range set {
		if err := o.add(text, false); err != nil {
			return o, fmt.Errorf("--set %q: %w", text, err)
		}
	}
	for _, text := range reset {
		if err := o.add(text, true); err != nil {
			return o, fmt.Errorf("--reset %q: %w", text, err)
		}
	}
	return o, nil
}

func (o Overrides) add(text string, reset bool) error {
	key, value, hasValue := strings.Cut(text, "=")
	scope, name, scoped := strings.Cut(key, ":")
	if !scoped {
		scope, name = "", key
	}
	form := "NAME=VALUE"
	if reset {
		form = "NAME"
	}
	switch {
	case name == "" || scoped && scope == "" || hasValue == reset:
		return fmt.Errorf("use %s for all topics, or TOPIC:%[1]s for one", form)
	case slices.Contains(clusterBoundConfigs, name) || name == importwire.CheckpointConfig:
		return fmt.Errorf("%s is never copied; leave it out", name)
	case slices.ContainsFunc(o.byTopic[scope], func(s setting) bool { return s.name == name }):
		return fmt.Errorf("%s is given twice; keep one", key)
	}
	o.byTopic[scope] = append(o.byTopic[scope], setting{name, value, reset})
	return nil
}

// of returns a topic's overrides. Later ones take precedence.
func (o Overrides) of(name string) []setting { return slices.Concat(o.byTopic[""], o.byTopic[name]) }

// apply returns the configs that a topic should have in the target. The target's defaults may be unknown.
func (o Overrides) apply(name string, source, defaults configs) configs {
	wanted := configs{}
	maps.Copy(wanted, source)
	for _, s := range o.of(name) {
		switch {
		case !s.reset:
			wanted[s.name] = config{value: s.value, own: true}
		case s.name == topic.PolicyConfig: // it decides which other configs have an effect
			wanted[s.name] = cmp.Or(defaults[s.name], config{value: "delete"})
		default:
			delete(wanted, s.name)
		}
	}
	return wanted
}

// checkTopics refuses a misspelled topic, whose override would silently have no effect.
func (o Overrides) checkTopics(inSource []string) error {
	for _, name := range sortedKeys(o.byTopic) {
		if name != "" && !slices.Contains(inSource, name) {
			return usageError(fmt.Errorf("--set or --reset names the topic %s, which the source does not list; check the name", name))
		}
	}
	return nil
}

// applyOverrides sets t.wanted. The source's own configs are kept too, because they decide
// what the source removes. Only a policy that the source does not report is taken from an override.
func (r *run) applyOverrides(t *topicPair) {
	source := t.source.configs
	t.wanted = r.Overrides.apply(t.name, source, r.defaults)
	if source == nil {
		return
	}
	_, reported := source[topic.PolicyConfig]
	if policy := t.wanted[topic.PolicyConfig]; !reported && policy.own {
		source[topic.PolicyConfig] = policy
	}
	compactsMore := t.wanted.compacts() && !source.compacts()
	expiresMore := t.wanted.expires() && !source.expires()
	if compactsMore || expiresMore {
		r.report(Warning, t.name, "with the overridden cleanup.policy, the target can delete records that the source keeps, and the verification accepts that; change the policy after --finish if you can")
	}
}

// sets reports whether a --set option names a config of a topic.
func (o Overrides) sets(topic, name string) bool {
	return slices.ContainsFunc(o.of(topic), func(s setting) bool { return s.name == name && !s.reset })
}

// checkOmittedOverrides refuses to continue an earlier run's copy if that would change which records
// it keeps. Overrides are not stored, so an omitted one looks like a change in the source.
func (r *run) checkOmittedOverrides(t *topicPair) error {
	continuesEarlierRun := t.state.Phase == importwire.Copying && r.copying[t.name] == nil
	if !continuesEarlierRun || r.restoring {
		return nil
	}
	var errs []error
	for _, change := range t.changes {
		name := change.name
		overridden := slices.ContainsFunc(r.Overrides.of(t.name), func(s setting) bool { return s.name == name })
		decidesDeletion := slices.Contains(deletionConfigs, name) && t.wanted.hasEffect(name)
		_, listed := t.wanted[name]
		have, want := t.target.configs.value(name), t.wanted.value(name)
		if overridden || !decidesDeletion || !listed || sameValue(have, want) {
			continue
		}
		errs = append(errs, fmt.Errorf("the copy has %[2]s=%[3]s, but the source has %[4]s, so an earlier --set or --reset may be missing; "+
			"keep the copy's value with --set %[1]s:%[2]s=%[3]s, or take the source's with --set %[1]s:%[2]s=%[4]s", t.name, name, have, want))
	}
	return errors.Join(errs...)
}

// warnOfLateOverrides is for a finished topic. If this run was copying it, the overrides were applied.
func (r *run) warnOfLateOverrides(name string) {
	if r.copying[name] == nil && len(r.Overrides.of(name)) > 0 {
		r.report(Warning, name, "--set and --reset are ignored, because its import is already finished; change its configs with strandline topics alter")
	}
}

// checkResets refuses misspelled names, which the target never gets to validate. The source's
// value, such as a short retention, would be copied.
func (r *run) checkResets(ctx context.Context, inSource []string) error {
	if len(inSource) == 0 {
		return nil
	}
	for _, scope := range sortedKeys(r.Overrides.byTopic) {
		topics := inSource
		if scope != "" {
			topics = []string{scope}
		}
		for _, s := range r.Overrides.byTopic[scope] {
			if s.reset && !r.Overrides.sets(scope, s.name) && !r.source.mayHaveConfig(ctx, topics, s.name) {
				return usageError(fmt.Errorf("--reset %s: the source lists no such config for the topics that it applies to; check its spelling, or leave it out", s.name))
			}
		}
	}
	return nil
}

func (c *cluster) mayHaveConfig(ctx context.Context, topics []string, name string) bool {
	for _, found := range c.configs(ctx, topics, name) {
		if _, listed := found.value[name]; listed || found.err != nil {
			return true
		}
	}
	return false
}
