package client

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// Group is a Kafka consumer group.
type Group struct {
	Name string `json:"group"`
	// State has Kafka's names, such as Empty and Stable. Only the coordinator shows a rebalance in progress.
	State    string `json:"state"`
	Protocol string `json:"protocol"`       // classic or consumer
	Type     string `json:"type,omitempty"` // such as consumer or connect
	Members  int    `json:"members"`
	// Only DescribeGroup sets the rest. Coordinator is a Kafka address, or empty if there is none.
	Coordinator   string        `json:"coordinator,omitempty"`
	Assignor      string        `json:"assignor,omitempty"`
	Generation    int32         `json:"generation,omitempty"`
	MemberDetails []GroupMember `json:"member_details,omitempty"`
}

// GroupMember is a consumer with its assigned partitions, by topic.
type GroupMember struct {
	ID         string             `json:"id"`
	InstanceID string             `json:"instance,omitempty"`
	ClientID   string             `json:"client"`
	Host       string             `json:"host"`
	Partitions map[string][]int32 `json:"partitions"`
}

// GroupReset selects a group's new offsets.
type GroupReset struct {
	// To is earliest, latest, an offset or an RFC 3339 time. A place outside a partition selects its nearest end.
	To string
	// Topics are of the form TOPIC or TOPIC:0,1. The default is all of the group's topics.
	Topics []string
	// Create allows a group that does not exist.
	Create bool
	DryRun bool
}

// OffsetChange is a partition's offset before and after a reset. Old is -1 if there was none.
type OffsetChange struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Old       int64  `json:"old"`
	New       int64  `json:"new"`
}

const groupPath = "/v1/group"

// ListGroups lists the Kafka consumer groups by name.
func (c *Client) ListGroups(ctx context.Context) (all []Group, _ error) {
	for after := ""; ; {
		var page struct {
			Groups []Group
			Next   string
		}
		err := c.get(ctx, "list groups", "/v1/groups/list", url.Values{"after": {after}, "limit": {"1000"}}, &page)
		if all, after = append(all, page.Groups...), page.Next; err != nil || after == "" {
			return all, err
		}
	}
}

// DescribeGroup returns a group with its members, or fails with the problem code no-such-group.
func (c *Client) DescribeGroup(ctx context.Context, name string) (g Group, err error) {
	err = c.get(ctx, "describe group "+strconv.Quote(name), groupPath, url.Values{"name": {name}}, &g)
	return g, err
}

// GroupOffsets is Groups for all partitions of one group.
func (c *Client) GroupOffsets(ctx context.Context, name, after string, out any) error {
	return c.get(ctx, "list the offsets of group "+strconv.Quote(name), "/v1/groups", url.Values{"group": {name}, "after": {after}}, out)
}

// ResetGroup changes all selected offsets or none. It needs the admin scope, and fails with the problem
// code group-active while the group has members.
func (c *Client) ResetGroup(ctx context.Context, name string, r GroupReset) ([]OffsetChange, error) {
	op := "reset group " + strconv.Quote(name)
	q := url.Values{"name": {name}, "to": {r.To}, "create": {strconv.FormatBool(r.Create)}, "dry_run": {strconv.FormatBool(r.DryRun)}}
	if slices.ContainsFunc(r.Topics, func(t string) bool { return t == "" || strings.Contains(t, " ") }) {
		return nil, fmt.Errorf("%s: %w: topics %q: use TOPIC or TOPIC:0,1", op, ErrConfig, r.Topics)
	} else if len(r.Topics) > 0 {
		q.Set("topics", strings.Join(r.Topics, " "))
	}
	return document[[]OffsetChange](ctx, c, &call{op: op, method: http.MethodPost, path: groupPath, query: q, place: anywhere, repeat: r.DryRun})
}

// DeleteGroup permanently deletes a group and its offsets, under the same conditions as ResetGroup.
func (c *Client) DeleteGroup(ctx context.Context, name string) error {
	_, err := c.do(ctx, &call{op: "delete group " + strconv.Quote(name), method: http.MethodDelete, path: groupPath, query: url.Values{"name": {name}}, place: anywhere})
	return err
}
