package importer

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/strandline/strandline/internal/protocol/kafkaclient"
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

// DryRun writes nothing. With finishing, it also checks that the source is idle.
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
	p := r.plan(ctx, names)
	r.warnOfOverrides(p)
	if finishing {
		_, found, err := r.observe(ctx, p.topics, thorough)
		if err != nil {
			return nil, err
		}
		for name, err := range found {
			p.exclude(name, err)
		}
	}
	preview := &Preview{Topics: r.previewTopics(ctx, p)}
	if err := r.failAll(ctx, p.problems); err != nil {
		return nil, err
	}
	if r.ACLs {
		acls, err := r.planACLs(ctx, append(sortedKeys(p.topics), sortedKeys(r.finished)...))
		if err != nil {
			return preview, err
		}
		preview.ACLs, preview.Users = describeACLs(acls.missing), acls.users
	}
	return preview, r.outcome("would fail")
}

func (r *run) previewTopics(ctx context.Context, p plan) []TopicPreview {
	starts, ends := r.source.offsets(ctx, p.topics, logStart), r.source.offsets(ctx, p.topics, highWatermark)
	sizes, commits := r.previewSizes(ctx), r.previewCommits(ctx, p.topics)
	all := []TopicPreview{}
	for _, name := range sortedKeys(p.topics) {
		if err := cmp.Or(starts[name].err, ends[name].err); err != nil {
			p.exclude(name, err)
			continue
		}
		t := p.topics[name]
		v := TopicPreview{Name: name, Action: t.action(), Partitions: t.source.partitions}
		for i, end := range ends[name].value {
			v.Offsets += end - starts[name].value[i]
		}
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

func (r *run) previewCommits(ctx context.Context, topics topicSet) (commits map[string]groupCommits) {
	groups, err := r.source.groups(ctx)
	if err == nil {
		commits, err = r.sourceCommits(ctx, groups, topics, quick)
	}
	if err != nil {
		r.report(Warning, "", "--finish would refuse: "+err.Error())
		return nil
	}
	return commits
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
