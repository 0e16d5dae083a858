package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/term"

	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/kafka/importer"
)

// How often progress is written to a log, before and after the import has caught up.
const (
	importLogInterval     = 10 * time.Second
	importIdleLogInterval = time.Minute
)

// importOutput prints events as lines. On a terminal, progress overwrites the last line.
type importOutput struct {
	*app
	unit     string // what the progress counts
	live     bool
	drawn    bool
	logged   time.Time
	caughtUp bool // when progress was last logged
}

func newImportOutput(a *app) *importOutput {
	return &importOutput{app: a, unit: "offset", live: isTerminal(a.err) && !a.json}
}

func (o *importOutput) print(e importer.Event) {
	o.clearProgress()
	line := e.Message
	if e.Topic != "" {
		line = e.Topic + ": " + line
	}
	line = printable.Name(line)
	if e.Kind == importer.Failed {
		fmt.Fprintln(o.err, "error: "+line)
	}
	switch {
	case e.Progress != nil:
		o.printProgress(e)
	case o.json:
		o.printEvent(e)
	case e.Kind == importer.Warning:
		fmt.Fprintln(o.err, "warning: "+line)
	case e.Kind != importer.Failed:
		fmt.Fprintln(o.out, line)
	}
}

func (o *importOutput) printEvent(e importer.Event) {
	_ = json.NewEncoder(o.jsonOut()).Encode(e) // as with text, a failed write does not stop the import
}

func (o *importOutput) printProgress(e importer.Event) {
	p, interval := e.Progress, importLogInterval
	if p.CaughtUp && o.caughtUp {
		interval = importIdleLogInterval
	}
	if time.Since(o.logged) >= interval {
		o.logged, o.caughtUp = time.Now(), p.CaughtUp
		if o.json {
			o.printEvent(e)
			return
		}
		if p.Retrying != "" {
			fmt.Fprintln(o.err, "warning: retrying "+printable.Name(p.Retrying))
		}
		if len(e.FailedTopics) > 0 {
			fmt.Fprintln(o.err, "warning: "+printable.Name(e.Message))
		}
		if !o.live {
			fmt.Fprintln(o.err, o.logged.UTC().Format(time.RFC3339), importProgressText(p, o.unit))
		}
	}
	if o.live {
		o.draw(importProgressText(p, o.unit))
	}
}

// draw shortens the line, because a wrapped one cannot be overwritten.
func (o *importOutput) draw(line string) {
	if width, _, err := term.GetSize(int(o.err.(*os.File).Fd())); err == nil && width > 0 {
		line = line[:min(len(line), width-1)]
	}
	fmt.Fprint(o.err, line)
	o.drawn = true
}

func (o *importOutput) clearProgress() {
	if o.drawn {
		fmt.Fprint(o.err, "\r\x1b[K")
		o.drawn = false
	}
}

func importProgressText(p *importer.Progress, unit string) string {
	copied := fmt.Sprintf("%s copied, %s/s", bytesText(p.CopiedBytes), bytesText(p.BytesPerSecond))
	behind := countOf(p.RemainingOffsets, unit) + " behind"
	switch {
	case p.UnknownPartitions > 0:
		return fmt.Sprintf("Waiting for %s: %s", countOf(p.UnknownPartitions, "partition"), copied)
	case p.CaughtUp:
		return fmt.Sprintf("Up to date: %s, %s", copied, behind)
	}
	if p.UncheckedOffsets > 0 {
		behind += ", " + countOf(p.UncheckedOffsets, "offset") + " to verify"
	}
	left := "time left unknown"
	if p.SecondsLeft != nil {
		left = fmt.Sprintf("about %s left", time.Duration(*p.SecondsLeft)*time.Second)
	}
	done := max(1-float64(p.RemainingOffsets)/float64(max(p.TotalOffsets, 1)), 0)
	return fmt.Sprintf("%d%%, %s: %s, %s", int(100*done), left, copied, behind)
}

// previewImport prints warnings and errors after the table, where they do not scroll away.
func (a *kafkaCommands) previewImport(ctx context.Context, o importer.Options, finishing bool) error {
	report, events := o.Report, []importer.Event{}
	o.Report = func(e importer.Event) {
		if e.Kind != importer.Checking {
			events = append(events, e)
		}
	}
	preview, err := importer.DryRun(ctx, o, finishing)
	if preview == nil {
		return err
	}
	if a.json {
		return cmp.Or(a.printJSON(struct {
			*importer.Preview
			Events []importer.Event `json:"events"`
		}{preview, events}), err)
	}
	if err := table(a.out, importPreviewRows(preview.Topics)); err != nil {
		return err
	}
	a.printImportTotals(preview)
	if !o.ACLs {
		fmt.Fprintln(a.out, "ACLs are copied only with --acls.")
	}
	for _, e := range events {
		report(e)
	}
	fmt.Fprintln(a.out, "This was a dry run. Nothing was changed.")
	return err
}

func importPreviewRows(topics []importer.TopicPreview) [][]string {
	rows := [][]string{{"TOPIC", "ACTION", "PARTITIONS", "OFFSETS", "SIZE", "GROUPS", "CONFIG CHANGES"}}
	for _, t := range topics {
		size, groups := "unknown", "unknown"
		if t.Bytes != nil {
			size = bytesText(*t.Bytes)
		}
		if t.Groups != nil {
			groups = num(len(t.Groups))
		}
		rows = append(rows, []string{t.Name, t.Action, num(int(t.Partitions)), countText(t.Offsets), size, groups, cmp.Or(strings.Join(t.Configs, ", "), "-")})
	}
	return rows
}

func (a *kafkaCommands) printImportTotals(p *importer.Preview) {
	var partitions, size int64
	groups, atLeast := map[string]bool{}, ""
	for _, t := range p.Topics {
		partitions += int64(t.Partitions)
		if t.Bytes == nil {
			atLeast = "at least "
		} else {
			size += *t.Bytes
		}
		for _, group := range t.Groups {
			groups[printable.Name(group)] = true
		}
	}
	fmt.Fprintf(a.out, "\nTotal: %s, %s, %s%s.\n", countOf(len(p.Topics), "topic"), countOf(partitions, "partition"), atLeast, bytesText(size))
	if len(groups) > 0 {
		fmt.Fprintf(a.out, "--finish would copy the offsets of %s: %s\n", countOf(len(groups), "group"), strings.Join(slices.Sorted(maps.Keys(groups)), ", "))
	}
	if p.ACLs == nil {
		return
	}
	fmt.Fprintf(a.out, "--acls would add %s.\n", countOf(len(p.ACLs), "ACL"))
	for _, acl := range p.ACLs {
		fmt.Fprintln(a.out, "  "+printable.Name(acl))
	}
	if len(p.Users) > 0 {
		fmt.Fprintln(a.out, printable.Name(importer.PasswordAdvice(p.Users)))
	}
}
