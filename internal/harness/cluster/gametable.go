//go:build unix

package cluster

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
)

// writableTarget is how soon after a crash every shard should accept appends.
const writableTarget = 3 * time.Second

// appendTarget is the longest pause of a producer while only the database fails.
const appendTarget = 3 * time.Second

// entryAllowance is how much an entry may add to a pause.
const entryAllowance = 2 * time.Second

// benchmark plays one event at a time, and prints a row of a Markdown table after each.
func (g *gameDay) benchmark(out io.Writer, events []gameEvent) (rounds []*outcome) {
	fmt.Fprintln(out, "| Event | What happens | Outage, s | Producer, s | Group, s | Transactions, s | Writable, s | Shard moves | Errors | Target, s | Missed |")
	fmt.Fprintln(out, "|---|---|---|---|---|---|---|---|---|---|---|")
	for _, e := range events {
		p := play{gameEvent: e}
		if e.has(hitsOne) {
			p.victim = g.platform.victim()
		}
		o := g.playRound(p)
		rounds = append(rounds, o)
		fmt.Fprintf(out, "| %s |\n", strings.Join(g.tableRow(e, o), " | "))
		g.rereadIfDue()
	}
	g.app.reread()
	return rounds
}

// compareEntry prints how much longer each pause was through the entry.
func compareEntry(out io.Writer, direct, entry []*outcome) {
	fmt.Fprintf(out, "\nSeconds that the entry adds to each pause, in bold if over %v\n\n", entryAllowance)
	fmt.Fprintln(out, "| Event | Producer | Group | Transactions |\n|---|---|---|---|")
	for i, o := range entry {
		cells := []string{"`" + o.plays[0].name + "`"}
		for s := range stages {
			added, format := o.longestPause(s)-direct[i].longestPause(s), "%+.1f"
			if added > entryAllowance {
				format = "**%+.1f**"
			}
			cells = append(cells, fmt.Sprintf(format, added.Seconds()))
		}
		fmt.Fprintf(out, "| %s |\n", strings.Join(cells, " | "))
	}
}

func (g *gameDay) tableRow(e gameEvent, o *outcome) []string {
	outage, target := g.outages.cover(o.period), time.Duration(e.targetSeconds)*time.Second
	if !e.has(fixedTarget) {
		target += outage
	}
	missed := slices.Clone(o.faults)
	measured := func(what string, d, limit time.Duration) string {
		if g.setup == setupKafka || d <= limit {
			return secondsCell(d)
		}
		missed = append(missed, what)
		return "**" + secondsCell(d) + "**"
	}
	cells := []string{"`" + e.name + "`", e.summary, secondsCell(outage)}
	for s := range stages {
		limit := target + s.allowance()
		if s == acknowledged && e.traits&databaseOnly == databaseOnly {
			limit = appendTarget
		}
		cells = append(cells, measured(s.String(), o.longestPause(s), limit))
	}
	cells = append(cells, measured("writable", o.writable, writableTarget))
	if g.setup == setupKafka {
		return append(cells, "-", o.errorsText(), "-", strings.Join(missed, ", "))
	}
	return append(cells, fmt.Sprint(o.moves), o.errorsText(), secondsCell(target), strings.Join(missed, ", "))
}

func secondsCell(d time.Duration) string {
	if d == 0 {
		return "-"
	}
	return fmt.Sprintf("%.1f", d.Seconds())
}
