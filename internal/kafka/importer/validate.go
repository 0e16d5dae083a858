package importer

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
)

// validate leaves out the configs that the target refuses, unless they are essential.
func (r *run) validate(ctx context.Context, p plan) {
	verdicts := r.target.apply(ctx, p.edits(), validateOnly)
	again := map[string]edit{}
	for _, name := range sortedKeys(verdicts) {
		if t := p.topics[name]; errors.Is(verdicts[name].err, kerr.InvalidConfig) {
			r.findUnsupported(ctx, t)
			r.omitUnsupported(t)
			again[name] = t.edit(t.changes...)
		}
	}
	maps.Copy(verdicts, r.target.apply(ctx, again, validateOnly))
	for name, verdict := range verdicts {
		if errors.Is(verdict.err, kerr.InvalidConfig) {
			verdict.err = r.explainRefusal(p.topics[name], verdict.err)
		}
		p.exclude(name, verdict.err)
	}
}

// isEssential reports whether a setting decides how the topic behaves, or the user has asked for it.
func (r *run) isEssential(t *topicPair, s setting) bool {
	return t.wanted.hasEffect(s.name) || slices.Contains(r.Overrides.of(t.name), s)
}

// findUnsupported costs one request per distinct setting, however many topics have it.
func (r *run) findUnsupported(ctx context.Context, t *topicPair) {
	for _, s := range t.changes {
		if _, known := r.unsupported[s]; known {
			continue
		}
		err := r.target.validateOne(ctx, t.name, t.edit(s))
		if errors.Is(err, kerr.InvalidTopicException) || errors.Is(err, kerr.TopicAuthorizationFailed) {
			err = r.target.validateOne(ctx, probeName(1), probeEdit(1, s))
		}
		const quoted = 64 // the target shortens names in its errors
		refused := errors.Is(err, kerr.InvalidConfig) && strings.Contains(err.Error(), s.name[:min(len(s.name), quoted)])
		// The target checks configs before the partitions and its policies.
		accepted := err == nil || errors.Is(err, kerr.InvalidPartitions) || errors.Is(err, kerr.PolicyViolation)
		switch {
		case refused:
			r.unsupported[s] = errors.Unwrap(err)
		case accepted:
			r.unsupported[s] = nil
		default:
			return // the topic itself is refused
		}
	}
}

func (r *run) omitUnsupported(t *topicPair) {
	t.changes = slices.DeleteFunc(t.changes, func(s setting) bool {
		omit := r.unsupported[s] != nil && !r.isEssential(t, s)
		if omit {
			r.report(Warning, t.name, fmt.Sprintf("the target does not support %s, so that config is not copied", s))
		}
		return omit
	})
}

// refusedConfigs names all of a topic's changes that findUnsupported has found. It returns nil if there is none.
func (r *run) refusedConfigs(t *topicPair) error {
	var reasons []string
	for _, s := range t.changes {
		if err := r.unsupported[s]; err != nil {
			reasons = append(reasons, fmt.Sprintf("%v; %s", err, r.overrideAdvice(t.name, s.name)))
		}
	}
	if len(reasons) == 0 {
		return nil
	}
	return kindError{errors.New("the target refuses its configs: " + strings.Join(reasons, ". Also, ")), kerr.InvalidConfig}
}

func (r *run) explainRefusal(t *topicPair, refusal error) error {
	if each := r.refusedConfigs(t); each != nil {
		return each
	}
	return fmt.Errorf("%w; %s", refusal, r.overrideAdvice(t.name, "NAME")) // only the combination is invalid
}

func (r *run) overrideAdvice(topic, name string) string {
	if r.Overrides.sets(topic, name) {
		return fmt.Sprintf("correct or remove your --set option, or replace it with --reset %s:%s", topic, name)
	}
	return fmt.Sprintf("override the config with --set %s:%s=VALUE, or drop it with --reset %[1]s:%[2]s", topic, name)
}
