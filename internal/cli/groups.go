package cli

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/kafka/groups"
)

// groupOffset is a Kafka group's offset in a partition. It has the field names of a client.Cursor where they mean the same.
type groupOffset struct {
	groups.PartitionLag
	Name    string    `json:"name"`
	Group   bool      `json:"group"` // always set, to tell it from a cursor
	Topic   string    `json:"topic"`
	Members int       `json:"members"`
	Updated time.Time `json:"updated"`
}

type lagPage struct {
	Groups []groups.Lag
	Next   string
}

func readLags(read func(after string, page *lagPage) error) (all []groups.Lag, _ error) {
	for after := ""; ; {
		var page lagPage
		err := read(after, &page)
		if all, after = append(all, page.Groups...), page.Next; err != nil || after == "" {
			return all, err
		}
	}
}

func listGroupOffsets(ctx context.Context, c *client.Client, stream string) (out []groupOffset, _ error) {
	lags, err := readLags(func(after string, page *lagPage) error { return c.Groups(ctx, stream, after, page) })
	for _, g := range lags {
		for _, p := range g.Partitions {
			out = append(out, groupOffset{p, g.Group, true, g.Topic, g.Members, g.Updated})
		}
	}
	return out, err
}

const groupAdvice = "use strandline groups reset or strandline groups delete"

// isGroup reports whether a Kafka group is known to have an offset in a stream. It only serves advice.
func isGroup(ctx context.Context, c *client.Client, stream, name string) bool {
	offsets, _ := listGroupOffsets(ctx, c, stream)
	return slices.ContainsFunc(offsets, func(o groupOffset) bool { return o.Name == name })
}

func (a *rowCommands) printGroupOffsets(offsets []groupOffset) error {
	rows := [][]string{{"GROUP", "TOPIC", "PARTITION", "OFFSET", "LAG", "UPDATED", "MEMBERS", "TIME LAG"}}
	for _, o := range offsets {
		rows = append(rows, []string{
			o.Name, o.Topic, fmt.Sprint(o.Partition), offsetText(o.Offset), orUnknown(o.Lag, countText),
			o.Updated.Format(time.RFC3339), strconv.Itoa(o.Members), unreadAgeText(o.LagSeconds),
		})
	}
	return table(a.out, rows)
}

// printCursorsAndGroups prints a table for each kind that exists, or one JSON array of both.
func (a *rowCommands) printCursorsAndGroups(cursors []client.Cursor, offsets []groupOffset) error {
	switch {
	case len(offsets) == 0:
		return a.printCursors(cursors)
	case a.json:
		var entries []any
		for _, c := range cursors {
			entries = append(entries, c)
		}
		for _, o := range offsets {
			entries = append(entries, o)
		}
		return a.printJSON(entries)
	case len(cursors) > 0:
		if err := a.printCursors(cursors); err != nil {
			return err
		}
		fmt.Fprintln(a.out)
	}
	return a.printGroupOffsets(offsets)
}
