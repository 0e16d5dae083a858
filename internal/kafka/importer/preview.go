package importer

import (
	"cmp"
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/strandline/strandline/internal/kafka/kafkaclient"
)

// Preview is what an import would copy.
type Preview struct {
	Topics []TopicPreview `json:"topics"`
	// ACLs are those that the target lacks, and Users those without a password there.
	ACLs  []string `json:"acls,omitzero"`
	Users []string `json:"users,omitempty"`
}

// TopicPreview describes a topic of the source.
type TopicPreview struct {
	Name string `json:"name"`
	// Action is create, fill (an empty topic exists) or resume.
	Action     string `json:"action"`
	Partitions int32  `json:"partitions"`
	Offsets    int64  `json:"offsets"`
	// Bytes is one replica's size on the brokers' disks. It and Groups are nil if they are unknown.
	Bytes   *int64   `json:"bytes"`
	Groups  []string `json:"groups"`
	Configs []string `json:"configs,omitempty"` // the changes in the target
}

// DryRun reports every obstacle that it can find without reading or writing records.
// With finishing, it also checks that the source is idle.
// If only some topics have problems, it returns a preview of the others together with the error.
func DryRun(ctx context.Context, o Options, finishing bool) (*Preview, error) {
	r := newRun(o)
	defer r.close()
	if err := r.open(ctx); err != nil {
		return nil, err
	}
	names, err := r.selection(ctx)
	if err != nil {
		return nil, err
	}
	d := dryRun{run: r, planned: r.plan(ctx, names), finishing: finishing, obstacles: map[string][]error{}}
	return d.preview(ctx)
}

func (d *dryRun) preview(ctx context.Context) (*Preview, error) {
	d.warnOfOverrides(d.planned)
	d.warnOfLargeRecords()
	d.addAll(d.planned.problems)
	d.checkDropped(ctx)
	d.checkBrokers(ctx)
	d.checkTopicRights(ctx)
	d.checkPartitionTotal(ctx)
	d.checkRetentionRules(ctx)
	offsets, commits := d.checkOffsets(ctx), d.checkGroups(ctx)
	if d.finishing {
		d.checkFinish(ctx)
	}
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	for _, name := range sortedKeys(d.obstacles) {
		if name != wholeImport {
			d.failed[name] = d.reportObstacles(name)
			d.planned.exclude(name, d.failed[name])
		}
	}
	preview := &Preview{Topics: d.previewTopics(ctx, d.planned, offsets, commits)}
	if d.ACLs {
		d.previewACLs(ctx, preview)
	}
	return preview, d.verdict()
}

func (d *dryRun) previewACLs(ctx context.Context, preview *Preview) {
	acls, err := d.planACLs(ctx, append(sortedKeys(d.planned.topics), sortedKeys(d.finished)...))
	if err != nil {
		d.add(wholeImport, err)
		return
	}
	d.checkACLs(ctx, acls)
	preview.ACLs, preview.Users = describeACLs(acls.missing), acls.users
}

// verdict is temporary only if every obstacle is.
func (d *dryRun) verdict() error {
	general, ofTopics := d.reportObstacles(wholeImport), d.outcome("would fail")
	if general == nil || ofTopics != nil && !Temporary(ofTopics) {
		return ofTopics
	}
	return kindError{errors.New("the import would fail; see the errors above"), general}
}

func (r *run) previewTopics(ctx context.Context, p plan, offsets map[string]int64, commits map[string]groupCommits) []TopicPreview {
	sizes := r.previewSizes(ctx)
	all := []TopicPreview{}
	for _, name := range sortedKeys(p.topics) {
		t := p.topics[name]
		v := TopicPreview{Name: name, Action: t.action(), Partitions: t.source.partitions, Offsets: offsets[name]}
		if size, known := sizes[name]; known {
			v.Bytes = &size
		}
		if commits != nil {
			v.Groups = groupsOf(name, commits)
		}
		for _, s := range t.changes {
			v.Configs = append(v.Configs, s.String())
		}
		if t.source.configs.value("remote.storage.enable") == "true" {
			r.report(Warning, name, "its size omits records in tiered storage, which are copied too")
		}
		all = append(all, v)
	}
	return all
}

func (t *topicPair) action() string {
	switch {
	case !t.state.exists:
		return "create"
	case t.state.Phase == "":
		return "fill"
	}
	return "resume"
}

// previewSizes adds up each partition's largest replica.
func (r *run) previewSizes(ctx context.Context) map[string]int64 {
	brokers, err := r.source.Admin.DescribeAllLogDirs(ctx, nil)
	largest := map[kafkaclient.PartitionID]int64{}
	for _, dirs := range brokers {
		err = cmp.Or(err, dirs.Error())
		dirs.EachPartition(func(p kadm.DescribedLogDirPartition) {
			id := kafkaclient.PartitionID{Topic: p.Topic, Index: p.Partition}
			largest[id] = max(largest[id], p.Size)
		})
	}
	if err != nil {
		r.report(Warning, "", "the source does not report sizes: "+err.Error())
		return nil
	}
	sizes := map[string]int64{}
	for id, size := range largest {
		sizes[id.Topic] += size
	}
	return sizes
}
