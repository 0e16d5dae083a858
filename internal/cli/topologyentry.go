package cli

import (
	"context"
	"fmt"
	"strings"

	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/node"
)

// warnOfEntryPorts reports whether a reshard would add shards for which a Kafka entry has no port.
// Only the running writers know their ports. If they cannot be queried, it prints a note and the reshard continues.
func (a *configureCommands) warnOfEntryPorts(ctx context.Context, t *tier, plan node.Plan, caller *callerFlags) bool {
	addsShards := plan.Next != nil && len(plan.Close) > 0 && plan.Next.Shards > node.Newest(plan.Close).Shards
	if !addsShards {
		return false
	}
	if announced, err := topic.ReadAnnouncements(ctx, t.Catalog); err == nil && len(announced) == 0 {
		return false // Kafka is not in use
	}
	unchecked := func(writers, reason string) {
		fmt.Fprintf(a.err, "strandline: note: if you use --kafka-entry, make sure that --kafka-entry-shards is at least %d; %s could not be queried: %s\n",
			plan.Next.Shards, printable.Text(writers), printable.Text(reason))
	}
	report, err := t.statusAs(ctx, caller, broker.StatusQuery{Writers: true, Partial: true})
	if err != nil {
		unchecked("the writers", err.Error())
		return false
	}
	if report.Incomplete != nil {
		unchecked("the writers", report.Incomplete.Reason)
		return false
	}
	if unknown := sorted(report.UnknownEntries); len(unknown) > 0 {
		unchecked(strings.Join(unknown, ", "), report.UnknownEntries[unknown[0]])
	}
	problems := report.PortProblems(plan.Next.Shards)
	for _, p := range problems {
		fmt.Fprintf(a.err, "strandline: warning: this reshard causes a problem. %s %s Do that before resharding.\n", printable.Text(p.What), p.Next)
	}
	return len(problems) > 0
}
