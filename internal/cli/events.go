package cli

import (
	"fmt"
	"strings"
	"time"
	"unicode"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/httpapi"
	"github.com/strandline/strandline/internal/node"
)

func (a *diagnoseCommands) eventsCommand() *cobra.Command {
	var tg target
	var before int64
	var limit int
	cmd := &cobra.Command{
		Use:   "events",
		Short: "List takeovers, alarms and other recorded events",
		Long: "Lists the catalog's audit table, newest first. It keeps the latest 100,000 events, and 10,000 older ones of each kind that records a takeover, a loss, damage or a journaled change other than a trim. " +
			"The auditor's routine compactions and removals of unused objects appear in its web console instead.",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if limit < 1 || limit > httpapi.MaxPage {
				return usage("--limit %d: must be 1 to %d", limit, httpapi.MaxPage)
			}
			if before < 0 {
				return usage("--before %d: use an event ID", before)
			}
			if tg.at.server != "" {
				return a.withTarget(cmd.Context(), tg, node.ModeRead, func(c *client.Client) error {
					var page httpapi.EventPage
					if err := c.Events(cmd.Context(), before, limit, &page); err != nil {
						return err
					}
					return a.printEvents(page)
				})
			}
			t, err := tg.backend.open(cmd.Context(), a.app, node.ModeRead)
			if err != nil {
				return err
			}
			defer func() { err = closing(err, t) }()
			page, err := httpapi.Events(cmd.Context(), t.Catalog, before, limit)
			if err != nil {
				return err
			}
			return a.printEvents(page)
		},
	}
	tg = newTarget(cmd.Flags())
	cmd.Flags().Int64Var(&before, "before", 0, "list events with IDs below this one")
	cmd.Flags().IntVar(&limit, "limit", httpapi.DefaultPage, "maximum number of events, 1 to 1000")
	return cmd
}

func (a *diagnoseCommands) printEvents(page httpapi.EventPage) error {
	if a.json {
		return a.printJSON(page)
	}
	oneLine := func(s string) string { return strings.Join(strings.FieldsFunc(s, unicode.IsControl), " ") }
	lines := [][]string{{"ID", "TIME", "KIND", "SUBJECT", "DETAIL"}}
	for _, e := range page.Events {
		lines = append(lines, []string{num(e.ID), e.Time.Format(time.RFC3339), e.Kind, oneLine(e.Subject), oneLine(e.Detail)})
	}
	if err := table(a.out, lines); err != nil || page.Next == 0 {
		return err
	}
	_, err := fmt.Fprintf(a.err, "For older events, add --before %d\n", page.Next)
	return err
}
