package importer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"unicode/utf16"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/kafka/kafkaclient"
)

const (
	// maxCommitMetadata is the target's limit, and Kafka's default, in UTF-16 code units.
	maxCommitMetadata = 4096
	// describesAbsentGroups is the last version of DescribeGroups that reports the rights to a group that does not exist.
	describesAbsentGroups = 5
)

// checkGroups checks that the target would accept the groups' offsets. It returns them, or nil if they are unknown.
func (d *dryRun) checkGroups(ctx context.Context) map[string]groupCommits {
	groups, err := d.source.groups(ctx)
	if err != nil {
		d.addForFinish(wholeImport, err)
		return nil
	}
	commits, unreadable := d.sourceCommits(ctx, groups, d.described, quick)
	d.addForFinish(wholeImport, unreadable)
	members, err := d.target.committable(ctx, sortedKeys(commits))
	d.addForFinish(wholeImport, err)
	for _, group := range sortedKeys(commits) {
		for _, name := range sortedKeys(commits[group]) {
			if err := members[group].err; err != nil {
				d.addForFinish(name, fmt.Errorf("group %s: %w", printable.Name(group), err))
			}
			if members[group].value.uses(group, name, false) {
				d.addForFinish(name, fmt.Errorf("group %s: %w", printable.Name(group), explainCommit(kerr.GroupSubscribedToTopic)))
			}
			if slices.ContainsFunc(commits[group][name], commit.hasLongMetadata) {
				d.addForFinish(name, fmt.Errorf("group %s has an offset with over %d characters of metadata; commit it again with less", printable.Name(group), maxCommitMetadata))
			}
		}
	}
	if unreadable != nil {
		return nil
	}
	return commits
}

func (c commit) hasLongMetadata() bool {
	return len(utf16.Encode([]rune(c.metadata))) > maxCommitMetadata
}

// committable returns each group's members in the target, or an error if the user cannot commit for it.
func (t target) committable(ctx context.Context, groups []string) (results[subscription], error) {
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(kmsg.DescribeGroups.Int16(), describesAbsentGroups)
	older, err := kafkaclient.NewCluster(t.Name, t.conn, requestTimeout, kgo.MaxVersions(versions))
	if err != nil {
		return nil, err
	}
	defer older.Client.Close()
	all := batch[subscription]{what: "checking it", send: func(ctx context.Context, page []string, out results[subscription]) error {
		resp, err := (&kmsg.DescribeGroupsRequest{Groups: page, IncludeAuthorizedOperations: true}).RequestWith(ctx, older.Client)
		if resp == nil {
			return err
		}
		for _, g := range resp.Groups {
			s, err := classicSubscription(g)
			if err == nil && rights(g.AuthorizedOperations).lacks(kmsg.ACLOperationRead) {
				err = errors.New("the user may not set its offsets; grant Read on the group")
			}
			out.set(g.Group, s, err)
		}
		return err
	}}.run(ctx, t.cluster, groups)
	// A group of the newer protocol looked absent. Every other group fails this request.
	newer := batch[subscription]{what: "reading its members", send: t.describeConsumers}
	for group, got := range newer.run(ctx, t.cluster, groups) {
		if got.err == nil {
			all.set(group, got.value, all[group].err)
		}
	}
	return all, nil
}
