package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/kafka/importer/logcopy"
	"github.com/strandline/strandline/internal/kafka/stored/importwire"
)

// parallelPartitions are compared at once, so that they share requests.
const parallelPartitions = 64

// Verify compares imported topics with all that the source still has. It changes neither cluster.
func Verify(ctx context.Context, o Options) error {
	r := newRun(o)
	defer r.close()
	topics, err := r.verify(ctx)
	switch {
	case ctx.Err() != nil:
		return errors.New("interrupted before completion; run the same command again")
	case err != nil:
		return err
	case len(r.failed) > 0:
		return r.outcome("failed the comparison")
	case topics == 0:
		return errors.New("the target has no topic that was imported from this source; check --from and --to, and that their users may describe the topics")
	}
	summary := fmt.Sprintf("Compared %s with the source, and found no difference.", printable.Count(topics, "topic"))
	if r.uncompared > 0 {
		summary += fmt.Sprintf(" That leaves out %s; see the warnings.", printable.Count(r.uncompared, "offset"))
	}
	r.report(Done, "", summary)
	return nil
}

func (r *run) verify(ctx context.Context) (topics int, err error) {
	if err := r.connect(ctx); err != nil {
		return 0, err
	}
	if err := r.checkNames(ctx); err != nil {
		return 0, err
	}
	imported, err := r.importedTopics(ctx)
	if err != nil || len(imported) == 0 {
		return 0, err
	}
	if r.copier, err = logcopy.Open(r.Source.Options(), r.Target.Options()); err != nil {
		return 0, err
	}
	r.report(Checking, "", fmt.Sprintf("Reading %s in full from both clusters.", printable.Count(len(imported), "topic")))
	var reporting sync.Mutex
	var running sync.WaitGroup
	slots := make(chan struct{}, parallelPartitions)
	for _, t := range imported {
		wait := r.startComparing(ctx, t, slots)
		running.Go(func() {
			partitions := wait()
			reporting.Lock()
			defer reporting.Unlock()
			if ctx.Err() == nil {
				r.reportComparison(t, partitions)
			}
		})
	}
	running.Wait()
	return len(imported), nil
}

// importedTopics returns the named topics, or all that came from the source. It fails those that cannot be compared.
func (r *run) importedTopics(ctx context.Context) (imported []*topicPair, err error) {
	names := r.Topics
	if len(names) == 0 {
		if names, err = r.target.topicNames(ctx); err != nil {
			return nil, err
		}
	}
	pairs := r.readPairs(ctx, names)
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	for _, name := range names {
		t := pairs[name].value
		fromSource := strings.HasPrefix(t.state.Source, r.source.sourcePrefix())
		switch {
		case len(r.Topics) == 0 && t.state.exists && !fromSource:
		case pairs[name].err != nil:
			r.fail(name, pairs[name].err)
		case !fromSource:
			r.fail(name, errors.New("the target has no import of it from this source; check --from and --to"))
		case !t.source.exists() || t.state.Source != t.sourceID:
			r.fail(name, errors.New("it cannot be compared, because the source has deleted the original; name the other topics to leave it out"))
		default:
			imported = append(imported, t)
		}
	}
	return imported, nil
}

// startComparing returns once each partition that both clusters have has got a slot.
func (r *run) startComparing(ctx context.Context, t *topicPair, slots chan struct{}) (wait func() []ComparedPartition) {
	spec := logcopy.Topic{Name: t.name, SourceID: t.source.id, State: t.state.State, Compacted: t.eitherCompacts()}
	partitions := make([]ComparedPartition, min(t.source.partitions, t.target.partitions))
	var running sync.WaitGroup
	for i := range partitions {
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			p := &partitions[i]
			p.Verdict, p.err = r.copier.Verify(ctx, spec, int32(i))
			if p.err != nil {
				p.Error = p.err.Error()
			}
		})
	}
	return func() []ComparedPartition {
		running.Wait()
		return partitions
	}
}

func (t *topicPair) eitherCompacts() bool {
	return t.source.configs.compacts() || t.target.configs.compacts()
}

// ComparedPartition is part of the command's JSON output.
type ComparedPartition struct {
	logcopy.Verdict
	// Error means that the comparison is incomplete.
	Error string `json:"error,omitempty"`
	err   error
}

func (r *run) reportComparison(t *topicPair, partitions []ComparedPartition) {
	var total logcopy.Verdict
	var different int64
	var incomplete error
	for _, p := range partitions {
		total.Equal += p.Equal
		total.DeletedInSource += p.DeletedInSource
		total.DeletedInTarget += p.DeletedInTarget
		total.NotCopied += p.NotCopied
		for _, d := range p.Differences {
			different += d.Records
			r.report(Differs, t.name, fmt.Sprintf("partition %d, %s: %s", p.Partition, logcopy.OffsetsText(d.First, d.Last), differenceText(d)))
		}
		if p.err != nil {
			incomplete = cmp.Or(incomplete, p.err)
			r.report(Warning, t.name, fmt.Sprintf("partition %d was not compared in full: %v", p.Partition, p.err))
		}
	}
	r.warnOfUncompared(t.name, total.DeletedInSource, "the source has deleted")
	r.send(Event{Kind: Compared, Topic: t.name, Comparison: &Comparison{partitions}, Message: fmt.Sprintf("compared %s: %s, %s",
		printable.Count(len(partitions), "partition"), printable.Count(total.Equal, "equal record"), printable.Count(different, "difference"))})
	switch {
	case different > 0:
		r.fail(t.name, fmt.Errorf("%w. Keep the source. %s", logcopy.ErrMismatch, t.remedy()))
	case t.lacksPartitions():
		r.fail(t.name, fmt.Errorf("the source has %d partitions, and the target only %d; keep the source until the others' records are copied", t.source.partitions, t.target.partitions))
	case incomplete != nil:
		r.fail(t.name, fmt.Errorf("the comparison is incomplete, so keep the source: %w", incomplete))
	case total.DeletedInTarget > 0:
		r.fail(t.name, fmt.Errorf("only the source still has %s, which %s; keep the source if you need them, or delete them there too and verify again",
			printable.Count(total.DeletedInTarget, "offset"), removedFromTarget))
	case total.NotCopied > 0:
		r.fail(t.name, fmt.Errorf("only the source has %s, which the import has yet to copy; keep the source, and verify again after --finish", printable.Count(total.NotCopied, "offset")))
	}
}

// Comparison is the result of Verify for one topic.
type Comparison struct {
	Partitions []ComparedPartition `json:"partitions"`
}

const removedFromTarget = "retention or a delete request has removed from the target"

func (r *run) warnOfUncompared(name string, offsets int64, which string) {
	r.uncompared += offsets
	if offsets > 0 {
		r.report(Warning, name, fmt.Sprintf("could not compare %s that %s", printable.Count(offsets, "offset"), which))
	}
}

func differenceText(d logcopy.Difference) string {
	records := printable.Count(d.Records, "record")
	switch d.Kind {
	case logcopy.Missing:
		return records + " missing from the target"
	case logcopy.Extra:
		return records + " that the source has deleted or never had"
	default:
		return records + " with different contents"
	}
}

func (t *topicPair) remedy() string {
	const again = "the copy with strandline topics delete, and import it again"
	if t.state.Phase == importwire.Copying {
		return "Delete " + again
	}
	remedy := "If nothing was written to the target since the import, delete " + again + ". Otherwise read the listed offsets from the source, and produce them to the target"
	if t.eitherCompacts() {
		remedy += ", except for keys that were written or deleted since; a key whose tombstone has expired in the target is listed as missing too"
	}
	return remedy
}
