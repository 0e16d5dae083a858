package journal

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// A Kafka partition's next offset is known from its last row, or from its saved topic.End. So the
// end is saved before that row is deleted. Every trim, delete and watermark passes through this file.

// keepEnds saves the ends of partitions that are about to lose their last rows. The deletion must use
// the returned context, which makes it fail if a failover may have undone the save.
func (j *Journal) keepEnds(ctx context.Context, prefix topic.Prefix, emptied []string) (context.Context, error) {
	if len(emptied) == 0 {
		return ctx, nil
	}
	session, err := j.cat.Session(ctx)
	if err != nil {
		return ctx, err
	}
	ctx = catalog.Within(ctx, session)
	finder := topic.Finder{Catalog: witness.RegisteredOnly(j.cat), Classes: j.classes, Prefix: prefix}
	if err := finder.KeepEnds(ctx, emptied); err != nil {
		return ctx, fmt.Errorf("save the next offsets of partitions before deleting their rows; try again: %w", err)
	}
	return ctx, nil
}

// partitionPrefix returns "" if the deployment has no topics.
func (j *Journal) partitionPrefix(ctx context.Context) (topic.Prefix, error) {
	return j.prefix.Load(ctx, j.cat)
}

// findPartitions returns those of some streams that exist and are partitions, by name.
func (j *Journal) findPartitions(ctx context.Context, prefix topic.Prefix, names []string) (map[string]catalog.Stream, error) {
	names = slices.DeleteFunc(slices.Sorted(slices.Values(names)), func(name string) bool { return !prefix.Has(name) })
	found := map[string]catalog.Stream{}
	for page := range slices.Chunk(slices.Compact(names), pageSize) {
		streams, err := witness.RegisteredOnly(j.cat).FindStreams(ctx, page)
		if err != nil {
			return nil, err
		}
		for _, s := range streams {
			found[s.Name] = s
		}
	}
	return found, nil
}

func mayBePartition(cut catalog.StreamCut) bool { return topic.PrefixOf(cut.Name) != "" }

// prepareTrims calls keepEnds for the partitions that cuts would empty. It checks each cut against the
// partition's present last row and limits it to that, because another may be registered before the commit.
func (j *Journal) prepareTrims(ctx context.Context, cuts []catalog.StreamCut) (context.Context, []catalog.StreamCut, error) {
	if !slices.ContainsFunc(cuts, mayBePartition) {
		return ctx, cuts, nil
	}
	prefix, err := j.partitionPrefix(ctx)
	if err != nil {
		return ctx, nil, err
	}
	names := make([]string, len(cuts))
	for i := range cuts {
		names[i] = cuts[i].Name
	}
	partitions, err := j.findPartitions(ctx, prefix, names)
	if err != nil {
		return ctx, nil, err
	}
	limited := slices.Clone(cuts)
	var emptied []string
	for i, cut := range cuts {
		if !prefix.Has(cut.Name) {
			continue
		}
		s, exists := partitions[cut.Name]
		if !exists {
			return ctx, nil, fmt.Errorf("%w: stream %q", catalog.ErrNotFound, cut.Name)
		}
		if cut.Delete {
			limited[i].Through = cmp.Or(cut.Through, s.Last)
		} else if err := catalog.CheckTrimPos(&s, cut.Below); err != nil {
			return ctx, nil, err
		}
		if cut.Delete || s.Last.Less(cut.Below) {
			emptied = append(emptied, cut.Name)
		}
	}
	saved, err := j.keepEnds(ctx, prefix, emptied)
	if err != nil {
		return ctx, nil, err
	}
	return saved, limited, j.recordImportedEnds(ctx, prefix, emptied)
}

// recordImportedEnds journals the ends of the partitions that are being imported. If a trim's own entry
// fails, an auditor records the trim without the end. After a rebuild, the partition then skips
// offsets, which would stop its import. If the topic is being deleted, its mark is journaled instead.
func (j *Journal) recordImportedEnds(ctx context.Context, prefix topic.Prefix, emptied []string) error {
	keys, err := j.importKeys(ctx, prefix, emptied)
	if err != nil {
		return err
	}
	// A full bucket must still be able to delete.
	if err := j.recordRecent(ctx, keys); err != nil && !errors.Is(err, objstore.ErrNoSpace) {
		return fmt.Errorf("write the recovery journal: %w", err)
	}
	return nil
}

// importKeys returns the keys of the state records that recordImportedEnds needs.
func (j *Journal) importKeys(ctx context.Context, prefix topic.Prefix, streams []string) (needed []string, _ error) {
	for page := range slices.Chunk(streams, pageSize) {
		keys := make([]string, len(page))
		for i, stream := range page {
			name, _, _ := prefix.Parse(stream)
			keys[i] = topic.TopicKeys + name
		}
		found, err := statetable.GetStates(ctx, j.cat, keys)
		if err != nil {
			return nil, fmt.Errorf("look up the topics of partitions before deleting their rows; try again: %w", err)
		}
		for i, stream := range page {
			switch record := found[keys[i]].Value; {
			case topic.IsCopying(record):
				needed = append(needed, topic.EndKey(stream))
			case topic.IsDeletingCopy(record):
				needed = append(needed, keys[i])
			}
		}
	}
	return slices.Compact(needed), nil
}

// commitTrims is catalog.TrimStreams after prepareTrims.
func (j *Journal) commitTrims(ctx context.Context, cuts []catalog.StreamCut) ([]catalog.Stream, error) {
	ctx, cuts, err := j.prepareTrims(ctx, cuts)
	if err != nil {
		return nil, err
	}
	return j.commitPrepared(ctx, cuts)
}

// commitPrepared reports a delete that spared later rows as if those had been appended after it.
func (j *Journal) commitPrepared(ctx context.Context, cuts []catalog.StreamCut) ([]catalog.Stream, error) {
	streams, err := j.cat.TrimStreams(ctx, cuts)
	for i := range streams {
		if cuts[i].Delete && !streams[i].Deleted {
			streams[i].Last, streams[i].Deleted = cuts[i].Through, true
		}
	}
	return streams, err
}

// commitTrim is commitTrims for one stream.
func (j *Journal) commitTrim(ctx context.Context, cut catalog.StreamCut) (catalog.Stream, error) {
	ctx, cuts, err := j.prepareTrims(ctx, []catalog.StreamCut{cut})
	switch {
	case err != nil:
		return catalog.Stream{}, err
	case !cut.Delete:
		return j.cat.TrimStream(ctx, cut.Name, cut.Below)
	case cuts[0].Through == segment.Pos{}:
		return j.cat.DeleteStream(ctx, cut.Name)
	}
	streams, err := j.commitPrepared(ctx, cuts)
	if err != nil {
		return catalog.Stream{}, err
	}
	return streams[0], nil
}

// RaiseWatermark also journals the ends first. Unlike a trim, a watermark has no entry of its own
// that could carry them, and it reaches the bucket with the chain's head.
func (c *journaled) RaiseWatermark(ctx context.Context, w catalog.Watermark) (catalog.ChainRow, error) {
	prefix, err := c.j.partitionPrefix(ctx)
	if err != nil {
		return catalog.ChainRow{}, err
	}
	emptied, err := c.j.emptiedBy(ctx, prefix, w)
	if err != nil {
		return catalog.ChainRow{}, err
	}
	saved, err := c.j.keepEnds(ctx, prefix, emptied)
	if err != nil {
		return catalog.ChainRow{}, err
	}
	// A full bucket must still be able to delete. Maintain records the ends later.
	if err := c.j.recordEnds(ctx, emptied); err != nil && !errors.Is(err, objstore.ErrNoSpace) {
		return catalog.ChainRow{}, fmt.Errorf("write the recovery journal: %w", err)
	}
	return c.j.cat.RaiseWatermark(saved, w)
}

// emptiedBy returns the partitions whose last rows a watermark would expire, in order.
func (j *Journal) emptiedBy(ctx context.Context, prefix topic.Prefix, w catalog.Watermark) (emptied []string, _ error) {
	if prefix == "" {
		return nil, nil
	}
	names, err := j.streamsExpiring(ctx, w)
	if err != nil {
		return nil, err
	}
	partitions, err := j.findPartitions(ctx, prefix, names)
	for name, s := range partitions {
		if s.Last.Epoch == w.Epoch && s.Last.Seq <= w.Seq {
			emptied = append(emptied, name)
		}
	}
	slices.Sort(emptied)
	return emptied, err
}

// streamsExpiring returns the streams with a ref that ends between a chain's watermark and a new one.
func (j *Journal) streamsExpiring(ctx context.Context, w catalog.Watermark) ([]string, error) {
	cat := witness.RegisteredOnly(j.cat)
	row, err := cat.Chain(ctx, w.Chain)
	if err != nil {
		return nil, err
	}
	names := map[string]bool{}
	for from := row.WatermarkSeq + 1; from <= w.Seq; {
		refs, err := cat.ChainRefs(ctx, w.Chain, from, pageSize)
		if err != nil {
			return nil, err
		}
		for i := range refs {
			if refs[i].Last <= w.Seq {
				names[refs[i].Stream] = true
			}
		}
		if len(refs) < pageSize {
			break
		}
		from = refs[pageSize-1].Last + 1
	}
	return slices.Collect(maps.Keys(names)), nil
}

// recordEnds is recordRecent for the saved ends of partitions.
func (j *Journal) recordEnds(ctx context.Context, streams []string) error {
	var keys []string
	for _, stream := range streams {
		keys = append(keys, topic.EndKey(stream))
	}
	return j.recordRecent(ctx, keys)
}

// recordRecent writes an entry with some state records, unless Maintain has recorded them all.
func (j *Journal) recordRecent(ctx context.Context, keys []string) error {
	if len(keys) == 0 {
		return nil
	}
	keys = append([]string{progressKey}, keys...)
	stored := map[string]catalog.StateRecord{}
	for page := range slices.Chunk(keys, pageSize) {
		found, err := statetable.GetStates(ctx, j.cat, page)
		if err != nil {
			return err
		}
		maps.Copy(stored, found)
	}
	var maintained progress
	_ = json.Unmarshal(stored[progressKey].Value, &maintained) // without it, every record counts as recent
	delete(stored, progressKey)
	recent := &batch{state: map[string]int64{}}
	for key, r := range stored {
		if maintained.mayLack(&r) {
			recent.state[key] = r.Version
		}
	}
	if len(recent.state) == 0 {
		return nil
	}
	return j.write(ctx, false, func(e *entry) error { return recent.addState(ctx, e) })
}
