package importer

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/kafka/importer/logcopy"
	"github.com/strandline/strandline/internal/kafka/kafkaclient"
	"github.com/strandline/strandline/internal/kafka/stored/importwire"
)

// Options describes one run.
type Options struct {
	Source, Target kafkaclient.Connection
	Topics         []string // none means all but Kafka's own
	ACLs           bool
	Overrides      Overrides
	// Report gets one event at a time.
	Report func(Event)
	// Tick is the time between progress reports, and the unit of the other intervals. The default is a second.
	Tick time.Duration
}

// run is the state of one command. Only its reporter, copier, checkpoints and failures are shared between goroutines.
type run struct {
	Options
	reporter
	source *cluster
	target target
	copier *logcopy.Copier // nil unless records are copied

	restoring   bool // see Restore
	checkpoints checkpoints
	failures    failures
	uncompared  int64 // the offsets that Verify found in only the target's range

	defaults    configs           // the target's, or nil if they are unknown
	unsupported map[setting]error // the target's verdicts so far
	described   topicSet          // the topics that the last plan found in the source, even if they have a problem

	copying  topicSet        // the copier's topics
	finished topicSet        // by this run or another
	dropped  map[string]bool // finished, abandoned or deleted
	failed   problems
}

func newRun(o Options) *run {
	o.Tick, o.Topics = cmp.Or(o.Tick, time.Second), slices.Compact(slices.Sorted(slices.Values(o.Topics)))
	return &run{
		Options: o, reporter: reporter{handle: o.Report}, unsupported: map[setting]error{}, described: topicSet{},
		copying: topicSet{}, finished: topicSet{}, dropped: map[string]bool{}, failed: problems{},
		checkpoints: checkpoints{saved: map[string]string{}, savedAt: time.Now()},
	}
}

func (r *run) connect(ctx context.Context) (err error) {
	if r.source, err = connect(ctx, "the source", r.Source); err != nil {
		return err
	}
	if r.target.cluster, err = connect(ctx, "the target", r.Target); err != nil {
		return err
	}
	if r.source.id == r.target.id {
		return usageError(fmt.Errorf("--from and --to name the same cluster (%s); check bootstrap.servers in both files", r.source.id))
	}
	return nil
}

// open connects to both clusters and checks the arguments. It writes nothing.
func (r *run) open(ctx context.Context) error {
	if err := r.connect(ctx); err != nil {
		return err
	}
	if err := r.checkTarget(ctx); err != nil {
		return err
	}
	visible, err := r.source.topicNames(ctx)
	if err != nil {
		return err
	}
	if err := r.Overrides.checkTopics(visible); err != nil {
		return err
	}
	if err := r.checkResets(ctx, visible); err != nil {
		return err
	}
	for name, state := range r.source.states(ctx, visible) {
		if state.value.copiesFrom(r.target.cluster) {
			return usageError(fmt.Errorf("topic %s is being imported in the opposite direction; swap --from and --to", name))
		}
	}
	if len(r.Topics) == 0 {
		return r.failOrphans(ctx, visible)
	}
	return r.checkNames(ctx)
}

func (r *run) close() {
	if r.copier != nil {
		r.copier.Close()
	}
	for _, c := range []*cluster{r.source, r.target.cluster} {
		if c != nil {
			c.Client.Close()
		}
	}
}

// checkTarget validates two topics without creating them: Strandline accepts only the one with a valid state.
// If the user has no right to these names, the target decides later for each topic.
func (r *run) checkTarget(ctx context.Context) error {
	valid, invalid := probeName(1), probeName(2)
	const advice = "--to must name a Strandline cluster, so check that --from and --to are not swapped"
	got := r.target.apply(ctx, map[string]edit{
		valid:   probeEdit(1),
		invalid: {create: layout{partitions: 1}, state: importwire.State{Phase: "invalid"}},
	}, validateOnly)
	switch err := got[valid].err; {
	case errors.Is(err, kerr.InvalidConfig):
		return usageError(fmt.Errorf("the target refuses imports: %w; %s", errors.Unwrap(err), advice))
	case got[invalid].err == nil:
		return usageError(errors.New("the target does not support imports; " + advice))
	case Temporary(err):
		return err
	case err == nil:
		r.defaults = got[valid].value
	}
	return nil
}

func (r *run) checkNames(ctx context.Context) error {
	if i := slices.IndexFunc(r.Topics, isKafkasOwn); i >= 0 {
		return usageError(fmt.Errorf("%s is one of Kafka's own topics; leave it out (--finish copies the groups' offsets)", r.Topics[i]))
	}
	layouts := r.source.layouts(ctx, r.Topics)
	unknown := slices.DeleteFunc(slices.Clone(r.Topics), func(name string) bool { return layouts[name].err != nil || layouts[name].value.exists() })
	if len(unknown) > 0 {
		return usageError(fmt.Errorf("the source has no topic named %s; check the names, or list its topics with --dry-run and no names", someOf(unknown)))
	}
	return nil
}

// failOrphans reports unfinished imports whose source is gone, because they would silently stay closed to producers.
func (r *run) failOrphans(ctx context.Context, inSource []string) error {
	names, err := r.target.topicNames(ctx)
	if err != nil {
		return err
	}
	names = slices.DeleteFunc(names, func(name string) bool {
		_, found := slices.BinarySearch(inSource, name)
		return found
	})
	states := r.target.states(ctx, names)
	for _, name := range names {
		if states[name].value.copiesFrom(r.source) {
			r.fail(name, errSourceGone)
		}
	}
	return nil
}

func (c *cluster) sourcePrefix() string { return url.PathEscape(c.id) + "/" }

// sourceOf identifies a topic by its cluster's ID and its own, as Kafka's tools print them.
func (c *cluster) sourceOf(l layout) string {
	if c.alias.sourceID != "" {
		return c.alias.sourceID
	}
	return c.sourcePrefix() + base64.RawURLEncoding.EncodeToString(l.id[:])
}

func (s importState) copiesFrom(c *cluster) bool {
	return s.Phase == importwire.Copying && strings.HasPrefix(s.Source, c.sourcePrefix())
}

// selection returns the topics that this run has not stopped.
func (r *run) selection(ctx context.Context) (names []string, err error) {
	if names = r.Topics; len(names) == 0 {
		names, err = r.source.topicNames(ctx)
	}
	names = slices.Concat(names, sortedKeys(r.copying))
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), r.stopped), err
}

func (r *run) stopped(name string) bool { return r.dropped[name] || r.failed[name] != nil }

func (r *run) stopCopying(name string) {
	if r.copier != nil {
		r.copier.Remove(name)
	}
	delete(r.copying, name)
}

func (r *run) drop(name string, kind EventKind, message string) {
	r.stopCopying(name)
	r.dropped[name] = true
	r.report(kind, name, message)
}

func (r *run) fail(name string, err error) {
	r.failures.add(name) // first, so that no progress report misses the topic
	r.stopCopying(name)
	r.failed[name] = err
	r.report(Failed, name, err.Error())
}

// failAll stops the topics that have errors, unless the run was interrupted. An error does not count
// if somebody else has ended the topic's import, which is then its likely cause.
func (r *run) failAll(ctx context.Context, found problems) error {
	names := slices.DeleteFunc(sortedKeys(found), func(name string) bool { return found[name] == nil })
	states := r.target.states(ctx, slices.DeleteFunc(slices.Clone(names), func(name string) bool { return r.copying[name] == nil }))
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	for _, name := range names {
		if state, read := states[name]; read && state.err == nil && r.dropIfEnded(r.copying[name], state.value) {
			continue
		}
		r.fail(name, found[name])
	}
	return nil
}

// outcome summarises the failures, which were already reported. It is temporary if all of them are.
func (r *run) outcome(what string) error {
	if len(r.failed) == 0 {
		return nil
	}
	summary := fmt.Errorf("%s %s: %s; see the errors above", printable.Count(len(r.failed), "topic"), what, someOf(sortedKeys(r.failed)))
	for _, err := range r.failed {
		if !Temporary(err) {
			return summary
		}
	}
	return tryAgain(summary)
}
