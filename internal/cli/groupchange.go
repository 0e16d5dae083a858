package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/cli/direct"
	"github.com/strandline/strandline/internal/node"
)

// resetPlaces are the flags of which a reset takes one.
type resetPlaces struct {
	earliest, latest bool
	datetime, offset string
}

// resetPlace ignores settings, which must not decide what a group skips.
func (a *kafkaCommands) resetPlace(cmd *cobra.Command, p resetPlaces) (string, error) {
	given := slices.DeleteFunc([]string{"to-earliest", "to-latest", "to-datetime", "to-offset"}, func(flag string) bool { return !a.typed(cmd, flag) })
	switch {
	case len(given) != 1:
	case given[0] == "to-earliest" && p.earliest:
		return "earliest", nil
	case given[0] == "to-latest" && p.latest:
		return "latest", nil
	case given[0] == "to-offset":
		// An integer flag would read a zero-padded offset, as in Kafka's file names, as octal.
		if offset, err := strconv.ParseInt(p.offset, 10, 64); err == nil && offset >= 0 {
			return num(offset), nil
		}
	case given[0] == "to-datetime" && p.datetime != "":
		at, err := a.moment("--to-datetime", p.datetime)
		return at.UTC().Format(time.RFC3339Nano), err
	}
	return "", usage("use exactly one of --to-earliest, --to-latest, --to-datetime TIME and --to-offset N, where N is 0 or more")
}

func (a *kafkaCommands) groupsReset() *cobra.Command {
	cmd := &cobra.Command{
		Use: "reset GROUP", Short: "Move the offsets of a group that has no members",
		Long: "Changes all selected offsets or none, and prints the old and new ones. Unlike kafka-consumer-groups, it applies them by default. " +
			"A time or offset outside a partition selects its start or end.",
		Args: cobra.ExactArgs(1),
	}
	tg, f := newTarget(cmd.Flags()), cmd.Flags()
	var p resetPlaces
	var r client.GroupReset
	f.BoolVar(&p.earliest, "to-earliest", false, "move to the first record")
	f.BoolVar(&p.latest, "to-latest", false, "skip every record acknowledged so far")
	f.StringVar(&p.datetime, "to-datetime", "", "move to the first record at or after a time, such as 2026-01-02T15:04:05Z, or 2h for two hours ago")
	f.StringVar(&p.offset, "to-offset", "", "move to this offset")
	f.StringArrayVar(&r.Topics, "topic", nil, "only this topic, or some partitions as TOPIC:0,1; can be repeated")
	all := f.Bool("all-topics", false, "every partition of the group's topics, which is the default")
	f.BoolVar(&r.Create, "create", false, "create the group if it does not exist; needs --topic")
	f.BoolVar(&r.DryRun, "dry-run", false, "print the offsets without changing them")
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		switch r.To, err = a.resetPlace(cmd, p); {
		case err != nil:
			return err
		case *all && len(r.Topics) > 0:
			return usage("use either --all-topics or --topic")
		case r.Create && len(r.Topics) == 0:
			return usage("--create needs --topic")
		}
		return a.withCoordinator(cmd.Context(), tg, args[0], func(c *client.Client) error {
			changes, err := c.ResetGroup(cmd.Context(), args[0], r)
			if err != nil {
				return explainGroup(err, ", or add --create")
			}
			if a.typed(cmd, "to-offset") && slices.ContainsFunc(changes, func(c client.OffsetChange) bool { return num(c.New) != r.To }) {
				fmt.Fprintf(a.err, "strandline: warning: offset %s is out of range in some partitions, which get their start or end instead\n", r.To)
			}
			return a.printReset(groupReset{args[0], r.DryRun, changes})
		})
	}
	return cmd
}

type groupReset struct {
	Group   string                `json:"group"`
	DryRun  bool                  `json:"dry_run"`
	Offsets []client.OffsetChange `json:"offsets"`
}

func (a *kafkaCommands) printReset(r groupReset) error {
	if a.json {
		return a.printJSON(r)
	}
	rows, summary := [][]string{{"TOPIC", "PARTITION", "OLD OFFSET", "NEW OFFSET"}}, "\nReset group %q in %s.\n"
	for _, c := range r.Offsets {
		rows = append(rows, []string{c.Topic, fmt.Sprint(c.Partition), offsetText(c.Old), num(c.New)})
	}
	if r.DryRun {
		summary = "\nWould reset group %q in %s. Nothing was changed.\n"
	}
	defer fmt.Fprintf(a.out, summary, r.Group, countOf(len(r.Offsets), "partition"))
	return table(a.out, rows)
}

func (a *kafkaCommands) groupsDelete() *cobra.Command {
	cmd := &cobra.Command{
		Use: "delete GROUP", Short: "Permanently delete a group that has no members, and its offsets",
		Long: "Consumers that use the name again start where their auto.offset.reset points. No record is deleted.",
		Args: cobra.ExactArgs(1),
	}
	tg := newTarget(cmd.Flags())
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return a.withCoordinator(cmd.Context(), tg, args[0], func(c *client.Client) error {
			if err := c.DeleteGroup(cmd.Context(), args[0]); err != nil {
				return explainGroup(err, "")
			}
			return printResult(a.app, map[string]string{"group": args[0]}, fmt.Sprintf("Deleted group %q.", args[0]))
		})
	}
	return cmd
}

// withCoordinator is withTarget for a change of a group. It prefers the coordinator, and then any
// running writer, because only writers can publish the last records.
func (a *kafkaCommands) withCoordinator(ctx context.Context, tg target, name string, f request) error {
	return a.withRoute(ctx, tg, node.ModeWrite, f, func(via *route) error {
		others, err := via.Session.Incomplete(ctx)
		if err != nil {
			return err
		}
		var unasked, refusal error
		tried := map[string]bool{"": true}
		for _, o := range append([]broker.Origin{via.Session.RecordedOrigin(ctx, name)}, others...) {
			if o.Leased && !tried[o.Owner] {
				served, err := via.Admin(ctx, o.Owner, f)
				if served {
					return err
				}
				tried[o.Owner], unasked = true, fmt.Errorf("cannot query the writer at %s: %w", o.Owner, err)
				if direct.NeedsCredentials(err) {
					refusal = refusedBy(o.Owner, err)
				}
			}
		}
		if err = f.on(via.Local()); problemCode(err) == "unpublished-rows" {
			return firstOf(refusal, errors.Join(err, unasked))
		}
		return err
	})
}

func problemCode(err error) string {
	if p, ok := errors.AsType[*client.Problem](err); ok {
		return p.Code
	}
	return ""
}

// explainGroup adds the next step to an error, and an alternative if the group is missing.
func explainGroup(err error, alternative string) error {
	switch problemCode(err) {
	case "no-such-group":
		return fmt.Errorf("%w; see strandline groups list%s", err, alternative)
	case "group-active":
		return fmt.Errorf("%w; see strandline groups describe", err)
	case "no-such-route":
		return fmt.Errorf("%w; upgrade the writers to use this command", err)
	}
	return err
}
