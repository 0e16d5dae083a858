package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/strandline/strandline/internal/kafka/stored/importwire"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
)

const (
	restartAdvice      = "keep the copy with --abandon, or delete it with strandline topics delete and run the import again"
	foreignTopicAdvice = "check --from and --to, then leave the topic out, or delete it in the target with strandline topics delete"
)

var (
	errSourceGone = errors.New("the source has deleted the topic, or hides it from this user; keep the copy with --abandon, or delete it with strandline topics delete")
	errStale      = tryAgain(errors.New("the topic is just being created or deleted; run this again"))
	// errConflict is the kind of a problem that waiting does not solve.
	errConflict = errors.New("the target's topic is no copy of the source's")
)

// side is a topic in one cluster.
type side struct {
	layout
	configs configs
}

// topicPair is a topic in both clusters, and what has to change in the target.
type topicPair struct {
	name           string
	source, target side
	sourceID       string
	state          importState
	wanted         configs // the source's, with the user's overrides
	changes        []setting
}

type topicSet map[string]*topicPair

func (t *topicPair) lacksPartitions() bool {
	return t.state.exists && t.target.partitions < t.source.partitions
}

// purged recognises a repartition topic, whose records Kafka Streams deletes once it has read them.
func (t *topicPair) purged() bool {
	c := t.source.configs
	return strings.HasSuffix(t.name, "-repartition") && !c.compacts() && c.value(topic.RetentionConfig) == "-1"
}

func (t *topicPair) edit(settings ...setting) edit {
	e := edit{state: importwire.State{Phase: importwire.Copying, Source: t.sourceID}, settings: settings}
	if !t.state.exists {
		e.create = t.source.layout
	}
	return e
}

// plan has each topic either among its topics or among its problems.
type plan struct {
	topics   topicSet
	problems problems
}

func (p plan) exclude(name string, err error) {
	if err != nil {
		p.problems[name] = err
		delete(p.topics, name)
	}
}

func (p plan) edits() map[string]edit {
	edits := map[string]edit{}
	for name, t := range p.topics {
		if t.state.Phase == "" || len(t.changes) > 0 {
			edits[name] = t.edit(t.changes...)
		}
	}
	return edits
}

// plan compares topics in both clusters, and has the target validate the changes. It writes nothing.
func (r *run) plan(ctx context.Context, names []string) plan {
	clear(r.described)
	p := r.describe(ctx, names)
	r.excludeUsed(ctx, p)
	absent := map[string]edit{}
	for name, t := range p.topics {
		if !t.state.exists {
			absent[name] = t.edit()
		}
	}
	for name, inherited := range r.target.apply(ctx, absent, validateOnly) {
		p.topics[name].target.configs = inherited.value
		p.exclude(name, inherited.err)
	}
	for _, t := range p.topics {
		t.changes = configChanges(t.wanted, t.target.configs, r.defaults)
		r.omitUnsupported(t)
		p.exclude(t.name, r.checkOmittedOverrides(t))
	}
	r.validate(ctx, p)
	for name, grown := range r.target.grow(ctx, p.topics, validateOnly) {
		p.exclude(name, grown.err)
	}
	return p
}

// readPairs reads the target first, so that partitions that another importer adds meanwhile do not look like a surplus.
func (r *run) readPairs(ctx context.Context, names []string) results[*topicPair] {
	states, targetLayouts, targetConfigs := r.target.states(ctx, names), r.target.layouts(ctx, names), r.target.configs(ctx, names)
	sourceLayouts, sourceConfigs := r.source.layouts(ctx, names), r.source.configs(ctx, names)
	pairs := results[*topicPair]{}
	for _, name := range names {
		t := &topicPair{
			name: name, state: states[name].value, sourceID: r.source.sourceOf(sourceLayouts[name].value),
			source: side{sourceLayouts[name].value, sourceConfigs[name].value},
			target: side{targetLayouts[name].value, targetConfigs[name].value},
		}
		err := cmp.Or(sourceLayouts[name].err, sourceConfigs[name].err, states[name].err, targetLayouts[name].err, targetConfigs[name].err)
		pairs.set(name, t, err)
	}
	return pairs
}

// describe drops the topics whose import has ended.
func (r *run) describe(ctx context.Context, names []string) plan {
	pairs := r.readPairs(ctx, names)
	p := plan{topicSet{}, problems{}}
	for _, name := range names {
		t, err := pairs[name].value, pairs[name].err
		if err == nil && r.dropIfEnded(cmp.Or(r.copying[name], t), t.state) {
			continue
		}
		t.source.configs.correctRetentionOrigin(r.source.id)
		r.applyOverrides(t)
		if t.source.exists() {
			r.described[name] = t
		}
		p.topics[name] = t
		p.exclude(name, cmp.Or(err, r.checkPair(t)))
	}
	return p
}

// dropIfEnded drops a topic whose import was finished, abandoned, or deleted during this run.
func (r *run) dropIfEnded(t *topicPair, now importState) bool {
	sameSource := now.Source == t.sourceID
	switch {
	case sameSource && now.Phase == importwire.Finished:
		r.warnOfLateOverrides(t.name)
		r.finished[t.name] = t
		r.drop(t.name, Dropped, "its import is already finished")
	case sameSource && now.Phase == importwire.Abandoned:
		r.drop(t.name, Dropped, "its import was abandoned; to start again, first delete the copy with strandline topics delete")
	case !sameSource && r.copying[t.name] != nil:
		r.drop(t.name, Dropped, "it was deleted in the target; to copy it again, restart the import")
	default:
		return false
	}
	return true
}

func (r *run) checkPair(t *topicPair) error {
	inSource := t.source.exists() && t.source.configs != nil
	inTarget := t.target.exists() && t.target.configs != nil
	otherSource := t.state.Phase != "" && t.state.Source != t.sourceID
	_, hasPolicy := t.source.configs[topic.PolicyConfig]
	switch {
	case !inSource && t.state.copiesFrom(r.source):
		return errSourceGone
	case !inSource || t.state.exists && !inTarget:
		return errStale
	case otherSource && t.state.copiesFrom(r.source):
		return kindError{errors.New("the source has deleted the topic and created it again; " + restartAdvice), errConflict}
	case otherSource:
		return kindError{fmt.Errorf("the target's topic is a copy of another source (%s, not %s); check --from, or delete the copy with strandline topics delete", t.state.Source, t.sourceID), errConflict}
	case t.state.exists && t.target.partitions > t.source.partitions:
		return fmt.Errorf("it has %d partitions in the target, but only %d in the source, so keys would move; %s", t.target.partitions, t.source.partitions, foreignTopicAdvice)
	case !hasPolicy:
		return errors.New("the source does not report its cleanup.policy; grant DescribeConfigs on the topic, or state its policy with --set cleanup.policy=POLICY")
	}
	return nil
}

// warnOfOverrides names the source's defaults that become configs of topics.
func (r *run) warnOfOverrides(p plan) {
	inherited := map[string]bool{}
	for _, t := range p.topics {
		for _, s := range t.changes {
			if !s.reset && !t.wanted[s.name].own {
				inherited[s.String()] = true
			}
		}
	}
	if len(inherited) > 0 {
		r.report(Warning, "", "these defaults of the source are set on each topic that inherits them: "+strings.Join(sortedKeys(inherited), ", ")+
			". A topic manager may remove them, so if you use one, make them the target's defaults too.")
	}
}
