package undelete

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/kafka/importer"
	"github.com/strandline/strandline/internal/kafka/kafkaclient"
	"github.com/strandline/strandline/internal/kafka/stored/importwire"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/internal/recovery/backup"
	"github.com/strandline/strandline/internal/recovery/snapshot"
	"github.com/strandline/strandline/segment"
)

// Topic copies a topic's committed records with their offsets, its configs and its groups' offsets.
// Producers are refused until the copy is complete and verified. api is the same deployment, and is only asked about purges and erasures.
func Topic(ctx context.Context, target kafkaclient.Connection, api *client.Client, o Options) (*Result, error) {
	j := topicJob{newJob(o), target, api}
	result, err := j.run(ctx)
	return result, j.explain(ctx, "topic", err)
}

type topicJob struct {
	*job
	target kafkaclient.Connection
	api    *client.Client
}

func (j topicJob) run(ctx context.Context) (*Result, error) {
	existing, err := importer.Inspect(ctx, j.target, j.As)
	if err != nil {
		return nil, err
	}
	earlier, isCopy := parseOrigin(existing.Import.Source)
	switch {
	case existing.Import.Phase == importwire.Abandoned:
		return nil, j.inUse("is an abandoned copy")
	case !isCopy && existing.Import.Phase != "":
		return nil, j.inUse("is an import from another cluster")
	case !isCopy && existing.Used():
		return nil, j.inUse("has or had other records")
	}
	from, err := j.choose(ctx, earlier, mayBeRerun(existing.Import, time.Now()))
	if err != nil {
		return nil, err
	}
	if existing.Import.Phase == importwire.Finished {
		return j.confirm(ctx, from, existing.Starts)
	}
	m, err := j.load(ctx, from)
	if err != nil {
		return nil, err
	}
	saved, err := j.find(ctx, m)
	switch {
	case err != nil:
		return nil, err
	case saved.partitions == 0:
		return nil, j.suggestSnapshot(ctx, m, j.isIn)
	case len(existing.Ends) > saved.partitions:
		return nil, j.inUse(fmt.Sprintf("has %d partitions instead of %d", len(existing.Ends), saved.partitions))
	}
	result := j.result(m.Entry())
	result.OffsetGap = j.gap()
	part := selection{manifest: m, filter: backup.Filter{Prefixes: []string{saved.streams}}, leaveGap: j.gap() > 0, deployment: j.api}
	return result, j.withIndex(ctx, part, func(x *index) error { return j.copy(ctx, x, from, result) })
}

// mayBeRerun is false for a copy that finished long ago. A run with the same --at is then a new request, and chooses its snapshot again.
func mayBeRerun(earlier importwire.State, now time.Time) bool {
	return earlier.Phase == importwire.Copying || now.Sub(earlier.Started) < time.Hour
}

// gap keeps new records from reusing the offsets that the topic issued after the snapshot. A new name has issued none.
func (j topicJob) gap() int64 {
	if j.As == j.Name {
		return topic.LossGap
	}
	return 0
}

// confirm is for a copy that an earlier run has finished.
func (j topicJob) confirm(ctx context.Context, from origin, starts []int64) (*Result, error) {
	if err := j.checkNotTrimmed(ctx, from, starts); err != nil {
		return nil, err
	}
	entries, err := j.Backup.Entries(ctx)
	if err != nil {
		return nil, err
	}
	result := j.result(backup.Entry{ID: from.snapshot})
	if i := slices.IndexFunc(entries, func(e backup.Entry) bool { return e.ID == from.snapshot }); i >= 0 {
		result.Time = entries[i].Began
	}
	result.AlreadyRestored, result.OffsetGap = true, j.gap()
	return result, importer.ConfirmFinished(ctx, j.target, j.As, from.String())
}

// savedTopic is zero unless a snapshot has the whole topic.
type savedTopic struct {
	streams    string // the prefix of its partitions
	partitions int
}

// find reads no data object, so it is cheap enough to search a backup with.
func (j topicJob) find(ctx context.Context, m *backup.Manifest) (saved savedTopic, err error) {
	records := *m
	records.Objects = slices.DeleteFunc(slices.Clone(m.Objects), holdsRows)
	err = j.withIndex(ctx, selection{manifest: &records}, func(x *index) error {
		var d topics.Definition
		_, err := statetable.Load(ctx, x.Catalog, topic.TopicKeys+j.Name, &d)
		whole := !d.Deleting && d.Import.Phase != importwire.Copying
		if whole && d.Partitions > 0 {
			saved = savedTopic{x.prefix.Streams(j.Name), int(d.Partitions)}
		}
		return err
	})
	return saved, err
}

func holdsRows(o snapshot.Object) bool {
	k, err := segment.ParseKey(o.Key)
	isData := k.Kind == segment.KeySlot || k.Kind == segment.KeyStream || k.Kind == segment.KeyPack
	return err == nil && isData
}

func (j topicJob) isIn(ctx context.Context, m *backup.Manifest) (bool, error) {
	saved, err := j.find(ctx, m)
	return saved.partitions > 0, err
}

// checkNotPurged refuses the whole topic for one purged partition.
func (j topicJob) checkNotPurged(ctx context.Context, x *index) error {
	partitions, err := x.savedStreams(ctx, x.prefix.Streams(j.Name))
	if err != nil {
		return err
	}
	purged, err := j.findPurged(ctx, j.api, x, partitions)
	if err != nil {
		return err
	}
	for i := range partitions {
		if refusal := purged[partitions[i].Name]; refusal != nil {
			return refusal
		}
	}
	return nil
}

func (j topicJob) copy(ctx context.Context, x *index, from origin, result *Result) error {
	if err := x.checkComplete(); err != nil {
		return err
	}
	defer j.watchErasures(ctx, x, result)()
	if err := j.checkNotPurged(ctx, x); err != nil {
		return err
	}
	result.Doubts = x.doubts()
	if !x.leaveGap && len(x.report.OffsetGaps) > 0 {
		j.warn("the snapshot does not show where every partition ended, so some may skip 2^32 offsets before their new records")
	}
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	source, err := x.serveKafka(ctx, func(cause error) { stop(corruptRows(from.snapshot, cause)) })
	if err != nil {
		return fmt.Errorf("open snapshot %s: %w", from.snapshot, err)
	}
	restored, err := importer.Restore(ctx, importer.RestoreOptions{
		Source: source, Target: j.target, Topic: j.Name, As: j.As, SourceID: from.String(), Report: j.Report, Tick: j.Tick,
		RefuseEmpty: j.Choice.ID == "",
	})
	if errors.Is(err, importer.ErrEmpty) {
		return nothingToRestore(from, "the topic is empty (--snapshot restores it anyway)")
	}
	if err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	result.Groups = restored.Groups
	for i, next := range restored.Ends {
		end := next - j.gap()
		result.Partitions = append(result.Partitions, Partition{Partition: i, Start: min(restored.Starts[i], end), End: end, Next: next})
	}
	return nil
}
