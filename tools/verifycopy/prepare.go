package main

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/kafka/kafkaclient"
	"github.com/strandline/strandline/internal/kafka/stored/importwire"
)

// findImportEnds finds where MirrorMaker must start copying imported topics back. An import keeps
// offsets, so that is where they end in Kafka, which is now the target.
func (v *verifier) findImportEnds(ctx context.Context) error {
	groups, err := v.target.ListGroups(ctx)
	if err != nil {
		return err
	}
	if kafkaclient.Active(groups, v.workerGroup) {
		return problem("MirrorMaker is still running; stop it")
	}
	for _, name := range slices.Sorted(maps.Keys(v.source.topics)) {
		if _, inBoth := v.target.topics[name]; !inBoth || !v.copies(name) {
			continue
		}
		if err := v.findTopicEnds(ctx, name); err != nil {
			return err
		}
	}
	if v.problems > 0 {
		return problem("do not start MirrorMaker; see the problems above")
	}
	if len(v.progress.Prepared) == 0 {
		return problemf("no topic of %s was imported from %s; check the enabled direction and the setting 'topics'", v.source.Name, v.target.Name)
	}
	return nil
}

func (v *verifier) findTopicEnds(ctx context.Context, name string) error {
	key := checkpointKey(kafkaclient.PartitionID{Topic: name}, v.source, v.target)
	if slices.Contains(v.progress.Prepared, key) {
		return nil // MirrorMaker may have moved its ends since
	}
	state, err := v.source.importState(ctx, name)
	switch {
	case err != nil:
		return err
	case state.Phase == "":
		v.notef("%s: was not imported, so MirrorMaker copies all records that it has not copied before", name)
		return nil
	case state.Phase != importwire.Finished:
		v.reportf("%s: its import is %s, not finished; add it to topics.exclude", name, state.Phase)
		return nil
	case len(v.target.topics[name].Leaders) > len(v.source.topics[name].Leaders):
		v.reportf("%s: got new partitions in %s after its import; add them in %s", name, v.target.Name, v.source.Name)
		return nil
	}
	configs, err := v.source.TopicConfigs(ctx, name)
	if err != nil {
		return err
	}
	for i := range int32(len(v.target.topics[name].Leaders)) {
		if err := v.findPartitionEnd(ctx, kafkaclient.PartitionID{Topic: name, Index: i}, strings.Contains(configs["cleanup.policy"], "compact")); err != nil {
			return err
		}
	}
	v.progress.Prepared = append(v.progress.Prepared, key)
	return nil
}

func (v *verifier) findPartitionEnd(ctx context.Context, id kafkaclient.PartitionID, compacted bool) error {
	original, imported := openReader(ctx, partition{id, v.target}, true), openReader(ctx, partition{id, v.source}, true)
	unchanged := endsAsImported(ctx, original, imported, compacted)
	if err := cmp.Or(original.err, imported.err); err != nil {
		return err
	}
	if !unchanged {
		v.reportf("%s: was written in %s after its import; add the topic to topics.exclude, or delete it there to copy all of it back", id, v.target.Name)
		return nil
	}
	if imported.start > original.end {
		v.notef("%s: %s has already deleted the offsets %d to %d", id, v.source.Name, original.end, imported.start-1)
	}
	v.complete = append(v.complete, completePartition{id, position{original.end, original.end}})
	return nil
}

// endsAsImported notices a producer that stayed on Kafka, for whose records MirrorMaker would skip as
// many new ones. The last imported record before the original's end must be in the original too.
func endsAsImported(ctx context.Context, original, imported *reader, compacted bool) bool {
	if original.end > imported.stableEnd || original.stableEnd < original.end {
		return false
	}
	last := imported.lastBefore(ctx, original.end)
	if last == nil || last.Offset < original.start {
		return true
	}
	found := original.seek(last.Offset).next(ctx)
	if found == nil || found.Offset != last.Offset {
		return compacted && last.Tombstone // Kafka has cleaned it first
	}
	return found.Matches(last)
}

// recordImportEnds stores what finish would have stored after a copy in the opposite direction.
func (v *verifier) recordImportEnds(ctx context.Context) (err error) {
	inward := *v
	inward.source, inward.target = v.target, v.source
	if inward.config, err = configOf(v.settings, flow{v.flow.target, v.flow.source}); err != nil {
		return fmt.Errorf("%s: %w", v.file, err)
	}
	if err := inward.setReverseOffsets(ctx); err != nil {
		return err
	}
	if err := inward.saveSwitch(); err != nil {
		return err
	}
	fmt.Fprintf(v.out, "Start MirrorMaker. It will copy only the records after the import. Partitions prepared: %d.\n", len(v.complete))
	return nil
}

// importState asks for the config by name, because Strandline does not list it otherwise.
func (c *cluster) importState(ctx context.Context, topic string) (state importwire.State, err error) {
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic, ConfigNames: []string{importwire.Config}}}
	err = c.Retry(ctx, "reading the import of "+topic, func(ctx context.Context) error {
		resp, err := req.RequestWith(ctx, c.Client)
		if err != nil {
			return err
		}
		if len(resp.Resources) == 0 {
			return kafkaclient.ErrEmptyResponse
		}
		for _, config := range resp.Resources[0].Configs {
			if config.Name == importwire.Config && config.Value != nil {
				state, err = importwire.ParseState(*config.Value)
			}
		}
		return cmp.Or(kerr.ErrorForCode(resp.Resources[0].ErrorCode), err)
	})
	return state, err
}
