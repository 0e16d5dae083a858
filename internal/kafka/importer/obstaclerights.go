package importer

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/kafka/stored/acl"
)

// rights is the bit field of authorized operations in Kafka's responses.
type rights int32

const unreportedRights rights = math.MinInt32

func (r rights) lacks(op kmsg.ACLOperation) bool { return r != unreportedRights && r&(1<<op) == 0 }

// checkTopicRights checks the rights that only the copy uses.
func (d *dryRun) checkTopicRights(ctx context.Context) {
	names := sortedKeys(d.described)
	for _, c := range []*cluster{d.source, d.target.cluster} {
		for name, denied := range c.deniesFetch(ctx, names) {
			d.add(name, denied.err)
			if denied.value {
				d.add(name, fmt.Errorf("the user may not read it in %s (TOPIC_AUTHORIZATION_FAILED); grant Read on the topic", c.Name))
			}
		}
	}
	granted := d.target.topicRights(ctx, names)
	for _, name := range names {
		got := granted[name]
		if got.err != nil {
			d.add(name, got.err)
			continue
		}
		for _, op := range []kmsg.ACLOperation{kmsg.ACLOperationWrite, kmsg.ACLOperationAlterConfigs} {
			if got.value.lacks(op) {
				d.add(name, fmt.Errorf("the user lacks the right %s in the target; grant All on the topic, or use a token with append, read and admin", op))
			}
		}
		if got.value.lacks(kmsg.ACLOperationDelete) || got.value.lacks(kmsg.ACLOperationAlter) {
			d.report(Warning, name, "without Delete and Alter in the target, the import cannot follow the source's deletions and new partitions; grant All on the topic")
		}
	}
}

// deniesFetch fetches beyond the end of each topic. Any broker will do, because rights are checked first.
// Unlike the rights in a Metadata response, this works with every kind of source.
func (c *cluster) deniesFetch(ctx context.Context, names []string) results[bool] {
	return batch[bool]{what: "checking the right to read", send: func(ctx context.Context, page []string, out results[bool]) error {
		req, beyond := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
		beyond.FetchOffset, beyond.PartitionMaxBytes = 1<<62, 1
		for _, name := range page {
			req.Topics = append(req.Topics, kmsg.FetchRequestTopic{Topic: name, Partitions: []kmsg.FetchRequestTopicPartition{beyond}})
		}
		resp, err := req.RequestWith(ctx, c.Client)
		if err != nil {
			return err
		}
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				out.set(t.Topic, p.ErrorCode == kerr.TopicAuthorizationFailed.Code, nil)
			}
		}
		return codeError(resp.ErrorCode, nil)
	}}.run(ctx, c, names)
}

// topicRights also works for topics that do not exist yet.
func (t target) topicRights(ctx context.Context, names []string) results[rights] {
	return batch[rights]{what: "reading the user's rights", send: func(ctx context.Context, page []string, out results[rights]) error {
		req := kmsg.NewPtrMetadataRequest()
		req.IncludeTopicAuthorizedOperations = true
		for _, name := range page {
			req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
		}
		resp, err := req.RequestWith(ctx, t.Client)
		if err != nil {
			return err
		}
		for _, r := range resp.Topics {
			out.set(text(r.Topic), rights(r.AuthorizedOperations), nil)
		}
		return nil
	}}.run(ctx, t.cluster, names)
}

// checkACLs checks that the target would accept the missing ACLs.
func (d *dryRun) checkACLs(ctx context.Context, p aclPlan) {
	if len(p.missing) == 0 {
		return
	}
	if total := p.inTarget + len(p.missing); total > acl.MaxBindings {
		d.add(wholeImport, fmt.Errorf("--acls would give the target %d ACLs, but its limit is %d; name fewer topics, or use prefixed ACLs", total, acl.MaxBindings))
	}
	req := kmsg.NewPtrDescribeClusterRequest()
	req.IncludeClusterAuthorizedOperations = true
	d.add(wholeImport, d.target.Retry(ctx, "checking the right to create ACLs", func(ctx context.Context) error {
		resp, err := req.RequestWith(ctx, d.target.Client)
		if err != nil {
			return err
		}
		if resp.ErrorCode == 0 && rights(resp.ClusterAuthorizedOperations).lacks(kmsg.ACLOperationAlter) {
			return errors.New("--acls needs Alter on the cluster, or the superuser's token")
		}
		return codeError(resp.ErrorCode, resp.ErrorMessage)
	}))
}
