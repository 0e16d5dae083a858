package cli

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/server/health"
)

func (a *diagnoseCommands) duCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "du [PREFIX]",
		Short: "Show stored bytes and the monthly cost of storage and requests",
		Long: "Sums the uploaded rows of the streams that start with PREFIX, after compression, and lists the largest entries first. " +
			"A / separates the levels of a name. A ~ marks a row count that is estimated after a trim, or can include compacted records and skipped offsets.\n\n" +
			"Without PREFIX, it also shows the rest of the bucket: deleted data that awaits removal, second copies and metadata. It then estimates the cost of the writers' and auditors' requests. " +
			"A limited token sees only the live data of its own streams. All sizes come from the catalog.",
		Args: cobra.MaximumNArgs(1),
	}
	tg := newTarget(cmd.Flags())
	depth := cmd.Flags().Int("depth", 1, "group names by this many levels after PREFIX; 0 shows only the totals")
	limit := cmd.Flags().Int("limit", health.DefaultUsageLimit, fmt.Sprintf("list this many entries, at most %d, and sum the others", health.MaxUsageLimit))
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if *depth < 0 {
			return usage("--depth %d: must be 0 or more", *depth)
		}
		if *limit < 1 || *limit > health.MaxUsageLimit {
			return usage("--limit %d: use 1 to %d", *limit, health.MaxUsageLimit)
		}
		var prefix string
		if len(args) == 1 {
			prefix = args[0]
		}
		return a.withTarget(cmd.Context(), tg, node.ModeRead, func(c *client.Client) error {
			var u health.Usage
			if err := c.Usage(cmd.Context(), prefix, *depth, *limit, &u); err != nil {
				return err
			}
			if a.json {
				return a.printJSON(u)
			}
			return a.printStorageUsage(&u)
		})
	}
	return cmd
}

func (a *diagnoseCommands) printStorageUsage(u *health.Usage) error {
	rows := [][]string{{"STORED", "PER MONTH", "ROWS", "STREAMS", "KIND", "NAME"}}
	for _, e := range u.Entries {
		rows = append(rows, liveUsageRow(e.LiveUsage, string(e.Kind), e.Name))
	}
	if u.Other.Streams > 0 {
		rows = append(rows, liveUsageRow(u.Other, "other", "(raise --limit to list more)"))
	}
	if err := table(a.out, append(rows, liveUsageRow(u.Total, "total", "(live data)"))); err != nil {
		return err
	}
	fmt.Fprintln(a.out)
	if u.Total.Estimated {
		fmt.Fprintln(a.out, "A ~ marks a row count that is estimated after a trim, or can include compacted records and skipped offsets.")
	}
	fmt.Fprintln(a.out, "Acknowledged rows are not counted until they are uploaded, by default within 10 seconds; see strandline status.")
	switch {
	case u.Limited:
		fmt.Fprintln(a.out, "The token is limited, so this covers only the live data of its streams.")
	case u.Bucket == nil:
		fmt.Fprintln(a.out, "Run du without a prefix to include deleted data, second copies, metadata and requests.")
	default:
		fmt.Fprintln(a.out)
		if err := a.printBucketUsage(u.Bucket); err != nil {
			return err
		}
	}
	omitted := "requests"
	if u.Requests != nil && u.Bucket != nil { // a server of an older release sends no requests
		omitted = "data transfer"
		if err := a.printRequests(u.Requests, u.Bucket.Total); err != nil {
			return err
		}
	}
	_, err := fmt.Fprintf(a.out, "Costs use the prices of S3 Standard ($%g per GiB-month), without %s.\n", u.Price, omitted)
	return err
}

func liveUsageRow(u health.LiveUsage, kind, name string) []string {
	rows := countText(u.Rows)
	if u.Estimated {
		rows = "~" + rows
	}
	return []string{bytesText(u.Bytes), dollarsText(u.Dollars), rows, countText(u.Streams), kind, name}
}

func (a *diagnoseCommands) printBucketUsage(b *health.BucketUsage) error {
	row := func(s health.Stored, what string) []string {
		return []string{bytesText(s.Bytes), dollarsText(s.Dollars), what}
	}
	if err := table(a.out, [][]string{
		{"STORED", "PER MONTH", "IN THE BUCKET"},
		row(b.Live, "live data"),
		row(b.Deleted.Stored, "deleted or replaced data"+removalText(&b.Deleted)),
		row(b.Copies, "second copies"),
		row(b.Metadata, "metadata"),
		row(b.Total, "total"),
	}); err != nil {
		return err
	}
	fmt.Fprintln(a.out)
	if n := b.Deleted.UnscheduledBytes; n > 0 {
		fmt.Fprintf(a.out, "No auditor has set a deadline for %s of the deleted data yet.\n", bytesText(n))
	}
	if n := b.Deleted.UnmeasuredObjects; n > 0 {
		fmt.Fprintf(a.out, "The deleted data includes %s whose size is estimated.\n", countOf(n, "object"))
	}
	if b.RecordsMeasured.IsZero() {
		fmt.Fprintln(a.out, "Metadata omits the recovery journal and other records until an auditor has measured them.")
	}
	return nil
}

func removalText(d *health.DeletedUsage) string {
	if d.LeavesBy.IsZero() {
		return ""
	}
	if !d.OverdueSince.IsZero() {
		return ", overdue since " + roundUp(d.OverdueSince).Format(time.RFC3339)
	}
	return ", leaves the bucket by " + roundUp(d.LeavesBy).Format(time.RFC3339)
}

func dollarsText(dollars float64) string {
	if dollars > 0 && dollars < 0.01 {
		return "<$0.01"
	}
	return fmt.Sprintf("$%.2f", dollars)
}
