package cli

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/catalog/standby"
	"github.com/strandline/strandline/internal/mirror/acklevel"
	"github.com/strandline/strandline/internal/server/health"
	"github.com/strandline/strandline/segment"
)

func (a *diagnoseCommands) statusCommand() *cobra.Command {
	var tg target
	var verbose, noObjects bool
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show whether the deployment is healthy and what to do if not",
		Long: "Prints a verdict, the settings that weaken the durability promise and any gaps in Kafka offsets. Then it prints the Kafka addresses and topics, retention, writers, whether the volumes of departed writers are safe to delete, shards, consumers and recent alarms. Reads the catalog and queries each running " +
			"writer; it also works with no server running. With --server, or with no deployment in the current directory, a writer does " +
			"that for you. It does not verify stored data: use fsck for that.\n\n" +
			"The verdict counts new streams at once in a small deployment, and otherwise says that it lacks them. --json and --verbose count a stream once it has an uploaded row.\n\n" +
			"Responds within 15 s, apart from counting the objects of a large bucket. If the database or the bucket is too slow for that, it names the cause, marks the status as incomplete and exits with 5. " +
			"During a database outage, give --server the address of a writer, which reports within a few seconds whether appends continue, and for how long.\n\n" +
			"Exits 0 whenever the whole status could be read, whatever the verdict. For a health check, use ready.",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			read := a.catalogStatus
			if tg.at.server != "" {
				read = a.serverStatus
			}
			report, err := read(standby.Unconfirmed(cmd.Context()), tg, (a.json || verbose) && !noObjects)
			if err != nil {
				return err
			}
			if a.json {
				err = a.printJSON(report)
			} else {
				a.countNewStreams(cmd.Context(), tg, report)
				err = a.printStatus(report, verbose)
			}
			if err != nil || report.Incomplete == nil {
				return err
			}
			if report.Outage != nil {
				return &exitError{exitUnavailable, errors.New("the rest of the status cannot be read until the database is available")}
			}
			if !report.Incomplete.CatalogResponds {
				return fmt.Errorf("%w: the status could not be read; check that the database is running and reachable", catalog.ErrUnavailable)
			}
			return &exitError{exitUnavailable, fmt.Errorf("the status is incomplete; its problems name the cause: %s", report.Incomplete.Reason)}
		},
	}
	tg = newTarget(cmd.Flags())
	cmd.Flags().BoolVar(&verbose, "verbose", false, "also show internal cursors, object counts and queued tasks")
	cmd.Flags().BoolVar(&noObjects, "no-objects", false, "with --json or --verbose, omit the object counts, which cost one LIST request per 1,000 objects")
	return cmd
}

func (a *diagnoseCommands) printStatus(report *health.Report, verbose bool) error {
	st := report.Status
	fmt.Fprint(a.out, printable.Text(report.Verdict()))
	for _, c := range st.LimitedCallers {
		fmt.Fprintln(a.out, printable.Name(c.What))
	}
	if st.Incomplete != nil && st.Outage != nil {
		return nil
	}
	if st.Incomplete != nil {
		return cmp.Or(a.section(latencyLines(st)), a.section(memberLines(st)))
	}
	a.printDeletions(st)
	if st.Lag != nil {
		fmt.Fprintln(a.out, sampledLagText(st))
	}
	if m := st.Mirror; m != nil && m.Draining {
		fmt.Fprintln(a.out, "Mirroring is being turned off; see strandline mirror status.")
	} else if m != nil && m.Enabled {
		fmt.Fprintln(a.out, "Mirroring is on.")
	} else if st.MinAck == acklevel.Mirrored {
		fmt.Fprintln(a.out, "Mirroring is off, so every append waits for the bucket.")
	}
	warned := map[string]bool{"": true}
	for i := range st.Shards {
		for _, text := range []string{st.Shards[i].Blocked, st.Shards[i].RefWarning, st.Shards[i].ProducerWarning} {
			if !warned[text] {
				warned[text] = true
				fmt.Fprintf(a.out, "Warning: %s.\n", printable.Text(text))
			}
		}
	}
	if st.MinAck != "" && st.MinAck != acklevel.Local {
		fmt.Fprintln(a.out, minAckText(st.MinAck))
	}
	a.printPromise(report)
	a.printOffsetGaps(st.OffsetGaps)
	auditors := countOf(st.Auditors, "auditor")
	if st.CommitsStalled() {
		auditors = "auditors unknown"
	}
	fmt.Fprintf(a.out, "\ndeployment %s, read grace %s, orphan grace %s, %s\n", st.Deployment, st.ReadGrace, st.OrphanGrace, auditors)
	a.printKafka(st)
	tables := [][][]string{shardLines(st), latencyLines(st), consumerLines(st), quarantineLines(st)}
	if verbose {
		fmt.Fprintf(a.out, "%s, %s deleted\n", countOf(st.Streams, "stream"), countText(st.DeletedStreams))
		tables = append(tables, chainLines(st), writerLines(st), objectLines(st), dutyLines(st))
	}
	fmt.Fprintln(a.out)
	if err := a.printEpochs(st.Epochs); err != nil {
		return err
	}
	if st.RetentionRules > 0 {
		fmt.Fprintf(a.out, "Retention is overridden for matching streams by %s; see strandline retention ls.\n", countOf(st.RetentionRules, "rule"))
	}
	if err := a.section(memberLines(st)); err != nil {
		return err
	}
	if err := a.printVolumes(st); err != nil {
		return err
	}
	for _, lines := range tables {
		if err := a.section(lines); err != nil {
			return err
		}
	}
	a.printAlarms(st.Alarms)
	return nil
}

func sampledLagText(st *health.Status) string {
	total := st.Lag.Total
	text := countOf(total.Records, "record")
	if total.Estimated {
		text = "about " + text
	}
	if total.Records > 0 {
		text += ", the oldest unread for " + unreadAgeText(&total.Seconds)
	}
	if total.Unknown > 0 {
		text = fmt.Sprintf("unknown in %s, elsewhere %s", countOf(total.Unknown, "stream"), text)
	}
	return fmt.Sprintf("Lag of groups and cursors %s ago: %s; see strandline cursors ls.", max(st.Time.Sub(st.Lag.Time), 0).Round(time.Second), text)
}

// shardLines is the table of the shards that are not closed.
func shardLines(st *health.Status) [][]string {
	lines := [][]string{{"SHARD", "STATE", "WRITER", "LAST UPLOADED", "ROWS PENDING"}}
	views := st.WriterViews()
	for i := range st.Chains {
		c := &st.Chains[i]
		if c.Closed {
			continue
		}
		state, writer, last, pending := "no writer", "-", "-", "-"
		if st.MayBeOwned(c) {
			state, writer = "unknown", cmp.Or(c.Address, "-")
		}
		if s := views[segment.Chain{Epoch: c.Epoch, Shard: c.Shard}]; s != nil {
			state, pending = string(s.State), num(health.PendingRows(c, s))
		} else if n := st.MirroredRows(c); n > 0 {
			pending = num(n) + " mirrored"
		}
		if c.NextSeq > 1 {
			last = num(c.Epoch) + "." + num(c.NextSeq-1)
		}
		lines = append(lines, []string{num(c.Shard), state, writer, last, pending})
	}
	return lines
}

// chainLines are the table of chains.
func chainLines(st *health.Status) [][]string {
	lines := [][]string{{"CHAIN", "TERM", "LEASE", "NEXT SEQ", "WATERMARK", "TRIMMED", "CONDEMNED", "REWRITTEN", "ABSORBED", "TRANSIT"}}
	for i := range st.Chains {
		c := &st.Chains[i]
		lines = append(lines, []string{
			segment.Chain{Epoch: c.Epoch, Shard: c.Shard}.String(), num(c.Term), leaseText(c, st.Time), num(c.NextSeq),
			num(c.Watermark), num(c.Trimmed), num(c.Condemned), num(c.Rewritten), num(c.AbsorbedEnd), bytesText(c.Transit),
		})
	}
	return lines
}

// leaseText says how long a chain's owner has it yet.
func leaseText(c *health.Chain, now time.Time) string {
	left := c.LeaseEnd.Sub(now)
	switch {
	case c.Closed:
		return "closed"
	case c.Term == 0:
		return "none yet"
	case left > 0:
		return left.Round(time.Second).String()
	default:
		return "ended"
	}
}

// objectLines are the table of what is in the buckets.
func objectLines(st *health.Status) [][]string {
	lines := [][]string{{"OBJECTS", "COUNT", "BYTES"}}
	for _, kind := range sorted(st.Objects) {
		lines = append(lines, []string{kind, countText(st.Objects[kind].Objects), bytesText(st.Objects[kind].Bytes)})
	}
	return lines
}

// dutyLines are the table of what is owed: markers by duty, and announced objects by state.
func dutyLines(st *health.Status) [][]string {
	lines := [][]string{{"DUTY", "QUEUED", "DUE NOW", "FIRST DUE", "ATTEMPTS", "LAST ERROR"}}
	for _, duty := range sorted(st.Markers) {
		m := st.Markers[duty]
		oldest := "-"
		if m.Oldest != nil {
			oldest = dueText(m.Oldest.Sub(st.Time))
		}
		lines = append(lines, []string{duty, countText(m.Standing), countText(m.Due), oldest, countText(m.Attempts), m.LastError})
	}
	for _, state := range sorted(st.Intents) {
		lines = append(lines, []string{"intent " + state, countText(st.Intents[state]), "", "", "", ""})
	}
	return lines
}

// dueText says when something is due, d from now.
func dueText(d time.Duration) string {
	switch d = d.Round(time.Second); {
	case d > 0:
		return "in " + d.String()
	case d == 0:
		return "now"
	}
	return "since " + (-d).String()
}

func sorted[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

func memberLines(st *health.Status) [][]string {
	lines := [][]string{{"AUTOMATIC WRITER", "STATE", "SHARDS", "MAY HOLD LOCAL ROWS", "VOLUME", "ID"}}
	for _, m := range st.Members {
		state := string(m.State)
		if m.Slow {
			state += ", slow"
		}
		if m.Probation {
			state += ", on probation"
		}
		lines = append(lines, []string{
			cmp.Or(m.Address, "embedded"), state, cmp.Or(health.ShardsText(m.Shards), "-"), cmp.Or(health.ShardsText(m.Local), "-"),
			cmp.Or(m.Volume, "-"), cmp.Or(m.ID[:min(len(m.ID), 8)], "-"),
		})
	}
	return lines
}
