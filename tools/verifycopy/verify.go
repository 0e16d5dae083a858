package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/strandline/strandline/internal/kafka/kafkaclient"
)

// verifier is one run over all topics.
type verifier struct {
	options
	config
	out            io.Writer
	progress       *progress
	source, target *cluster

	complete   []completePartition
	translated map[string]kadm.Offsets // by group
	problems   int
}

type completePartition struct {
	id  kafkaclient.PartitionID
	end position
}

func verify(ctx context.Context, o options, out io.Writer) error {
	text, err := os.ReadFile(o.file)
	if err != nil {
		return fmt.Errorf("%w; give the path of MirrorMaker's properties file", err)
	}
	v := &verifier{options: o, out: out, translated: map[string]kadm.Offsets{}}
	if v.config, err = parseConfig(text); err != nil {
		return fmt.Errorf("%s: %w", o.file, err)
	}
	if v.progress, err = loadProgress(o.file + ".verified"); err != nil {
		return err
	}
	if v.progress.Finished == v.flow.String() {
		return problemf(`%s is already finished. To repeat it before any client has used %s, remove the line "finished" from %s`, v.flow, v.flow.target, v.progress.path)
	}
	if v.source, err = newCluster(v.config, v.flow.source, o.timeout); err != nil {
		return err
	}
	defer v.source.Client.Close()
	if v.target, err = newCluster(v.config, v.flow.target, o.timeout); err != nil {
		return err
	}
	defer v.target.Client.Close()
	return v.run(ctx)
}

func (v *verifier) run(ctx context.Context) error {
	steps := []func(context.Context) error{v.connect, v.compareTopics, v.summarize}
	if v.finish {
		steps = []func(context.Context) error{
			v.connect, v.awaitMirrorMaker, v.compareTopics,
			// These follow the comparison, to notice clients that were active during it.
			v.checkGroupsStopped, v.checkProducersStopped, v.summarize,
			// These can be repeated until the last one succeeds.
			v.setGroupOffsets, v.setReverseOffsets, v.recordSwitch,
		}
	}
	if v.prepare {
		steps = []func(context.Context) error{v.connect, v.awaitMirrorMaker, v.findImportEnds, v.recordImportEnds}
	}
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (v *verifier) connect(ctx context.Context) error {
	for _, c := range []*cluster{v.source, v.target} {
		if err := c.load(ctx, v.groups); err != nil {
			return err
		}
	}
	if v.source.id != "" && v.source.id == v.target.id {
		return fmt.Errorf("%s and %s are the same cluster; correct their bootstrap.servers", v.source.Name, v.target.Name)
	}
	return nil
}

func (v *verifier) compareTopics(ctx context.Context) (err error) {
	for _, name := range slices.Sorted(maps.Keys(v.source.topics)) {
		switch have, want := len(v.target.topics[name].Leaders), len(v.source.topics[name].Leaders); {
		case !v.copies(name):
			v.notef("%s: MirrorMaker does not copy this topic", name)
		case have == 0:
			v.reportf("%s: does not exist in %s; read MirrorMaker's log", name, v.target.Name)
		case have != want:
			v.reportf("%s: has %d partitions in %s and %d in %s; add the missing ones", name, want, v.source.Name, have, v.target.Name)
		default:
			err = v.compareTopic(ctx, name)
		}
		if err != nil {
			break
		}
	}
	return cmp.Or(err, v.progress.save())
}

// reportedConfigs decide which records a topic accepts and keeps.
var reportedConfigs = []string{"cleanup.policy", "retention.ms", "retention.bytes", "max.message.bytes", "message.timestamp.type"}

func (v *verifier) compareTopic(ctx context.Context, name string) error {
	from, err := v.source.TopicConfigs(ctx, name)
	if err != nil {
		return err
	}
	to, err := v.target.TopicConfigs(ctx, name)
	if err != nil {
		return err
	}
	for _, key := range reportedConfigs {
		if from[key] != to[key] {
			v.notef("%s: %s is %s in %s and %s in %s", name, key, from[key], v.source.Name, to[key], v.target.Name)
		}
	}
	for i := range int32(len(v.source.topics[name].Leaders)) {
		if err := v.comparePartition(ctx, kafkaclient.PartitionID{Topic: name, Index: i}, from, to); err != nil {
			return err
		}
	}
	return nil
}

func (v *verifier) comparePartition(ctx context.Context, id kafkaclient.PartitionID, from, to kafkaclient.Properties) error {
	key, timed := checkpointKey(id, v.source, v.target), to["message.timestamp.type"] != "LogAppendTime"
	c := &comparison{
		source: openReader(ctx, partition{id, v.source}, timed), target: openReader(ctx, partition{id, v.target}, timed),
		flow: v.flow, finish: v.finish, policy: from["cleanup.policy"], expiredBefore: expiredBefore(to, time.Now()),
		committed: map[string]int64{}, checkpoint: v.progress.Partitions[key],
	}
	// Since the last run, a topic without an ID may have been created again, and a compacted one cleaned.
	if v.source.topics[id.Topic].ID == [16]byte{} || v.target.topics[id.Topic].ID == [16]byte{} || strings.Contains(to["cleanup.policy"], "compact") {
		c.Verified = c.Switched
	}
	for group, offset := range v.source.offsets[id] {
		c.committed[group] = offset.At
	}
	err := c.run(ctx)
	v.progress.Partitions[key] = c.checkpoint
	if c.expired > 0 {
		v.notef("%s: records that are older than retention.ms and not in %s: %d", id, v.target.Name, c.expired)
	}
	switch {
	case isProblem(err):
		v.reportf("%s: %v", id, err)
	case err != nil:
		return err
	default:
		v.complete = append(v.complete, completePartition{id, position{c.source.end, c.target.end}})
		v.collectOffsets(id, c.resume)
	}
	return v.progress.saveIfDue()
}

func (v *verifier) collectOffsets(id kafkaclient.PartitionID, resume map[int64]int64) {
	inSource, inTarget := v.source.offsets[id], v.target.offsets[id]
	for _, group := range slices.Sorted(maps.Keys(inSource)) {
		offsets, at := v.translated[group], resume[inSource[group].At]
		offsets.Add(kadm.Offset{Topic: id.Topic, Partition: id.Index, At: at, LeaderEpoch: -1, Metadata: inSource[group].Metadata})
		v.translated[group] = offsets
		if current, ok := inTarget[group]; !v.finish && (!ok || current.At > at) {
			v.notef("%s: group %s could skip records until 'finish' sets its offset", id, group)
		}
	}
	for _, group := range slices.Sorted(maps.Keys(inTarget)) {
		if _, ok := inSource[group]; !ok && inTarget[group].At > 0 {
			v.reportf("%s: group %s has an offset only in %s, and would skip records; delete it there, or add the group to groups.exclude", id, group, v.target.Name)
		}
	}
}

func (v *verifier) summarize(context.Context) error {
	if v.problems > 0 {
		return problem("do not switch the clients; see the problems above")
	}
	if len(v.complete) == 0 {
		return problemf("no topic of %s matches; check the setting 'topics' and the user's rights", v.source.Name)
	}
	fmt.Fprintf(v.out, "Every record is in %s. Partitions: %d. Groups: %d.\n", v.target.Name, len(v.complete), len(v.translated))
	return nil
}

func (v *verifier) notef(format string, args ...any) {
	fmt.Fprintln(v.out, "note", fmt.Sprintf(format, args...))
}

func (v *verifier) reportf(format string, args ...any) {
	v.problems++
	fmt.Fprintln(v.out, "PROBLEM", fmt.Sprintf(format, args...))
}
