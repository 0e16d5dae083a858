package cli

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/kafka/groups"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/streams/streamops"
)

func (a *kafkaCommands) groupsCommand() *cobra.Command {
	cmd := a.groupsList(&cobra.Command{
		Use: "groups", Short: "List, describe, reset and delete Kafka consumer groups",
		Long: "Without a subcommand, it lists the groups. Without --server, these commands need no running writer.",
	})
	list := a.groupsList(&cobra.Command{Use: "list", Aliases: []string{"ls"}, Short: "List the groups with their state and lag"})
	cmd.AddCommand(list, a.groupsDescribe(), a.groupsReset(), a.groupsDelete())
	return cmd
}

// shownGroup is a group with its lag.
type shownGroup struct {
	client.Group
	Topics  []string           `json:"topics"`
	Lag     streamops.LagTotal `json:"lag"`
	Offsets []groups.Lag       `json:"offsets,omitempty"` // not in a list
}

func withLags(all []client.Group, lags []groups.Lag) []shownGroup {
	out, byName := make([]shownGroup, len(all)), map[string]*shownGroup{}
	for i := range all {
		out[i], byName[all[i].Name] = shownGroup{Group: all[i], Topics: []string{}}, &out[i]
	}
	for _, l := range lags {
		if g := byName[l.Group]; g != nil {
			g.Topics = append(g.Topics, l.Topic)
			g.Lag.Add(l.Total)
		}
	}
	return out
}

func (g *shownGroup) lagText() (records, age string) {
	records, age = countText(g.Lag.Records), unreadAgeText(&g.Lag.Seconds)
	switch {
	case g.Lag.Unknown > 0 && g.Lag.Records == 0:
		return "unknown", "unknown"
	case g.Lag.Unknown > 0:
		return "at least " + records, "at least " + age
	case g.Lag.Estimated:
		return "about " + records, age
	}
	return records, age
}

func (a *kafkaCommands) groupsList(cmd *cobra.Command) *cobra.Command {
	tg := newTarget(cmd.Flags())
	cmd.Args, cmd.RunE = cobra.NoArgs, func(cmd *cobra.Command, _ []string) error {
		return a.withWriter(cmd.Context(), tg, node.ModeRead, "", func(c *client.Client) error {
			all, err := c.ListGroups(cmd.Context())
			if err != nil {
				return explainGroup(err, "")
			}
			lags, err := readLags(func(after string, page *lagPage) error { return c.Groups(cmd.Context(), "", after, page) })
			if err != nil {
				return err
			}
			shown := withLags(all, lags)
			if a.json || len(shown) == 0 {
				return printResult(a.app, shown, "There are no consumer groups.")
			}
			rows := [][]string{{"GROUP", "STATE", "MEMBERS", "LAG", "TIME LAG", "TOPICS"}}
			for i := range shown {
				g := &shown[i]
				records, age := g.lagText()
				rows = append(rows, []string{cmp.Or(g.Name, `""`), g.State, num(g.Members), records, age, cmp.Or(strings.Join(g.Topics, ", "), "-")})
			}
			return table(a.out, rows)
		})
	}
	return cmd
}

func (a *kafkaCommands) groupsDescribe() *cobra.Command {
	cmd := &cobra.Command{
		Use: "describe GROUP", Short: "Show a group's offsets, lag, members and assignments",
		Long: "OFFSET is the committed offset. LAG counts the unread records, and TIME LAG is how long ago the first of them arrived.",
		Args: cobra.ExactArgs(1),
	}
	tg := newTarget(cmd.Flags())
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return a.withWriter(cmd.Context(), tg, node.ModeRead, "", func(c *client.Client) error {
			g, err := c.DescribeGroup(cmd.Context(), args[0])
			if err != nil {
				return explainGroup(err, "")
			}
			lags, err := readLags(func(after string, page *lagPage) error { return c.GroupOffsets(cmd.Context(), args[0], after, page) })
			if err != nil {
				return err
			}
			shown := withLags([]client.Group{g}, lags)[0]
			shown.Offsets = slices.DeleteFunc(lags, func(l groups.Lag) bool { return l.Group != g.Name }) // the empty name selects all
			return a.printGroup(&shown)
		})
	}
	return cmd
}

func (a *kafkaCommands) printGroup(g *shownGroup) error {
	if a.json {
		return a.printJSON(g)
	}
	records, age := g.lagText()
	fmt.Fprintf(a.out, "Group %q: %s, %s, lag %s (%s)\n", g.Name, printable.Name(g.State), countOf(g.Members, "member"), records, age)
	fmt.Fprintln(a.out, printable.Name(fmt.Sprintf("Protocol %s, assignor %s, coordinator %s", g.Protocol, cmp.Or(g.Assignor, "none"), cmp.Or(g.Coordinator, "none"))))
	members, assignees := [][]string{{"MEMBER", "INSTANCE", "CLIENT", "HOST", "PARTITIONS"}}, map[topics.Partition]string{}
	for _, m := range g.MemberDetails {
		var held []string
		for _, name := range slices.Sorted(maps.Keys(m.Partitions)) {
			held = append(held, fmt.Sprintf("%d of %s", len(m.Partitions[name]), name))
			for _, index := range m.Partitions[name] {
				assignees[topics.Partition{Topic: name, Index: index}] = m.ID
			}
		}
		members = append(members, []string{m.ID, cmp.Or(m.InstanceID, "-"), cmp.Or(m.ClientID, "-"), m.Host, cmp.Or(strings.Join(held, ", "), "-")})
	}
	offsets := [][]string{{"TOPIC", "PARTITION", "OFFSET", "END", "LAG", "TIME LAG", "MEMBER"}}
	for _, l := range g.Offsets {
		for _, p := range l.Partitions {
			member := cmp.Or(assignees[topics.Partition{Topic: l.Topic, Index: p.Partition}], "-")
			offsets = append(offsets, []string{l.Topic, fmt.Sprint(p.Partition), offsetText(p.Offset), orUnknown(p.End, num), orUnknown(p.Lag, countText), unreadAgeText(p.LagSeconds), member})
		}
	}
	for _, rows := range [][][]string{offsets, members} {
		if len(rows) > 1 {
			fmt.Fprintln(a.out)
			if err := table(a.out, rows); err != nil {
				return err
			}
		}
	}
	if caveat := g.lagCaveat(); caveat != "" {
		fmt.Fprintf(a.out, "\n%s\n", caveat)
	}
	return nil
}

// lagCaveat explains a lag of 0 that does not mean that the group has read everything.
func (g *shownGroup) lagCaveat() string {
	if len(g.Offsets) == 0 {
		return "No lag was measured: the group has no offset or assignment in a topic that you can view."
	}
	for _, l := range g.Offsets {
		if slices.ContainsFunc(l.Partitions, func(p groups.PartitionLag) bool { return p.End != nil && p.Offset > *p.End }) {
			return "An offset is beyond its partition's end, so the group can skip records without showing lag. To move it, use strandline groups reset."
		}
	}
	return ""
}

func orUnknown(value *int64, text func(int64) string) string {
	if value == nil {
		return "unknown"
	}
	return text(*value)
}

func offsetText(offset int64) string {
	if offset < 0 {
		return "-"
	}
	return num(offset)
}
