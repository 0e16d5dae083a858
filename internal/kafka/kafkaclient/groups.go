package kafkaclient

import (
	"context"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
)

// GroupOffsets has the committed offsets by partition and group.
type GroupOffsets map[PartitionID]map[string]kadm.Offset

func (c *Cluster) ListGroups(ctx context.Context) (groups kadm.ListedGroups, err error) {
	err = c.Retry(ctx, "listing groups", func(ctx context.Context) error {
		groups, err = c.Admin.ListGroups(ctx)
		return err
	})
	return groups, err
}

// Active is also true if the broker reports no state.
func Active(groups kadm.ListedGroups, name string) bool {
	group, exists := groups[name]
	return exists && !strings.EqualFold(group.State, "Empty")
}

func (c *Cluster) ReadOffsets(ctx context.Context, wanted func(group string) bool) (GroupOffsets, error) {
	groups, err := c.ListGroups(ctx)
	if err != nil {
		return nil, err
	}
	all := GroupOffsets{}
	for name, group := range groups {
		if !wanted(name) || group.ProtocolType == "share" {
			continue
		}
		var offsets kadm.OffsetResponses
		if err := c.Retry(ctx, "reading the offsets of group "+name, func(ctx context.Context) error {
			if offsets, err = c.Admin.FetchOffsets(kadm.RequireStable(ctx), name); err != nil {
				return err
			}
			return offsets.Error()
		}); err != nil {
			return nil, err
		}
		offsets.Each(func(o kadm.OffsetResponse) {
			id := PartitionID{o.Topic, o.Partition}
			if all[id] == nil {
				all[id] = map[string]kadm.Offset{}
			}
			if o.At >= 0 {
				all[id][name] = o.Offset
			}
		})
	}
	return all, nil
}
