package main

import (
	"context"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
)

// groupOffsets has the committed offsets by partition and group.
type groupOffsets map[partitionID]map[string]kadm.Offset

func (c *cluster) listGroups(ctx context.Context) (groups kadm.ListedGroups, err error) {
	err = c.retry(ctx, "listing groups", func(ctx context.Context) error {
		groups, err = c.admin.ListGroups(ctx)
		return err
	})
	return groups, err
}

// active is also true if the broker reports no state.
func active(groups kadm.ListedGroups, name string) bool {
	group, exists := groups[name]
	return exists && !strings.EqualFold(group.State, "Empty")
}

func (c *cluster) readOffsets(ctx context.Context, wanted filter) (groupOffsets, error) {
	groups, err := c.listGroups(ctx)
	if err != nil {
		return nil, err
	}
	all := groupOffsets{}
	for name, group := range groups {
		if !wanted.matches(name) || group.ProtocolType == "share" {
			continue
		}
		var offsets kadm.OffsetResponses
		if err := c.retry(ctx, "reading the offsets of group "+name, func(ctx context.Context) error {
			if offsets, err = c.admin.FetchOffsets(kadm.RequireStable(ctx), name); err != nil {
				return err
			}
			return offsets.Error()
		}); err != nil {
			return nil, err
		}
		offsets.Each(func(o kadm.OffsetResponse) {
			id := partitionID{o.Topic, o.Partition}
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
