package cli

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/segment"
)

// listedInText is how many rows, positions or ranges of lines the text output lists. --json has more.
const listedInText = 100

// erasureOutput is what erase prints with --json.
type erasureOutput struct {
	client.Erased
	Unmatched []valueSource `json:"unmatched,omitempty"`
}

// unmatched returns the origins of the values that have matched no row.
func (r *eraseRequest) unmatched(e *client.Erased) (unmatched []valueSource) {
	add := func(name listName, rows []uint64) {
		for _, source := range r.sources[name] {
			lines := source.Lines[:min(len(source.Lines), len(rows))] // a server of release 0.7.0 sends no counts
			source.Lines = make([]int32, 0, min(len(lines), e.UnmatchedValues))
			for i, line := range lines {
				if rows[i] == 0 {
					source.Lines = append(source.Lines, line)
				}
			}
			if len(source.Lines) > 0 {
				unmatched = append(unmatched, source)
			}
			rows = rows[len(lines):]
		}
	}
	for _, path := range slices.Sorted(maps.Keys(r.Where)) {
		add(listName{"where", path}, e.Matches.Where[path])
	}
	add(listName{list: "contains"}, e.Matches.Contains)
	add(listName{list: "keys"}, e.Matches.Keys)
	return unmatched
}

// explainValue names the line of a value that a server has refused.
func (r *eraseRequest) explainValue(v *client.RefusedValue) error {
	index := v.Index
	for _, source := range r.sources[listName{v.List, v.Path}] {
		if 0 <= index && index < len(source.Lines) {
			source.Lines = source.Lines[index : index+1]
			return usage("nothing was erased, because %s %s", source, v.Reason)
		}
		index -= len(source.Lines)
	}
	return usage("nothing was erased, because a value %s", v.Reason)
}

// String is like "lines 2, 5-7 of --where-file id=ids.txt".
func (s valueSource) String() string {
	unit, flag := "value", strings.TrimSpace(s.Flag+" "+s.Path)
	if s.File != "" {
		unit, flag = "line", s.Flag+" "+strings.TrimPrefix(s.Path+"="+s.File, "=")
	}
	if len(s.Lines) > 1 {
		unit += "s"
	}
	return fmt.Sprintf("%s %s of %s", unit, rangesText(s.Lines), printable.Name(flag))
}

func rangesText(numbers []int32) string {
	var ranges []string
	for len(numbers) > 0 {
		if len(ranges) == listedInText {
			return fmt.Sprintf("%s and %d more (see --json)", strings.Join(ranges, ", "), len(numbers))
		}
		n := 1
		for n < len(numbers) && numbers[n] == numbers[0]+int32(n) {
			n++
		}
		if n < 3 {
			ranges, numbers = append(ranges, strconv.Itoa(int(numbers[0]))), numbers[1:]
			continue
		}
		ranges, numbers = append(ranges, fmt.Sprintf("%d-%d", numbers[0], numbers[n-1])), numbers[n:]
	}
	return strings.Join(ranges, ", ")
}

// printFoundRow escapes all that a server sends.
func (a *deleteCommands) printFoundRow(row client.FoundRow) error {
	if a.json {
		return json.NewEncoder(a.jsonOut()).Encode(map[string]client.FoundRow{"row": row})
	}
	verdict := "delete"
	if row.Verdict == client.RowUncertain {
		verdict = "uncertain"
	}
	fields := []string{verdict, row.Stream, row.Position, row.Text}
	if row.Verdict == client.RowSuperseded {
		row.Reason = "an older value of a compacted key"
	}
	if row.Reason != "" {
		fields = append(fields, "("+row.Reason+")")
	}
	for i := range fields {
		fields[i] = printable.Name(fields[i])
	}
	_, err := fmt.Fprintln(a.out, strings.Join(fields, "\t"))
	return err
}

// warnOfErasure reports why rows may have been missed. It quotes no value.
func (a *deleteCommands) warnOfErasure(r *eraseRequest, e *client.Erased) {
	if e.Refusal != "" {
		a.warnf("the erasure would be refused: %s", e.Refusal)
	}
	for _, path := range e.MissingFields {
		a.warnf("no row that could be decoded has the field %q; check its spelling and case", path)
	}
	for _, values := range r.Where {
		if e.Rows == 0 && slices.ContainsFunc(values, func(v string) bool { return strings.HasPrefix(v, "=") }) {
			a.warnf("a value of --where starts with =; write PATH=VALUE with one equals sign")
			break
		}
	}
	a.warnOfUnmatched(r, e)
	if e.Missing > 0 {
		listed := e.MissingSample[:min(len(e.MissingSample), listedInText)]
		a.warnf("no readable row is left at %s (%s)", printable.Count(e.Missing, "position"), strings.Join(listed, ", "))
	}
	fmt.Fprint(a.err, uncheckedText(e))
}

func (a *deleteCommands) warnOfUnmatched(r *eraseRequest, e *client.Erased) {
	values := len(r.Contains) + len(r.Keys)
	for _, list := range r.Where {
		values += len(list)
	}
	unmatched := r.unmatched(e)
	if len(unmatched) == 0 || values == 1 && unmatched[0].File == "" { // the result says as much
		return
	}
	places := make([]string, len(unmatched))
	for i, source := range unmatched {
		places[i] = source.String()
	}
	rows := "row"
	if r.All {
		rows = "row that meets every condition"
	}
	a.warnf("%d of %s matched no %s: %s", e.UnmatchedValues, printable.Count(values, "value"), rows, strings.Join(places, "; "))
}

func rowCount(n uint64) string { return printable.Count(int(n), "row") }

func matchText(e *client.Erased) string {
	text := fmt.Sprintf("%s in %s, of %s searched.", rowCount(e.Rows), printable.Count(e.Streams, "stream"), rowCount(e.Searched))
	if e.Superseded > 0 {
		text += fmt.Sprintf(" Also %s of the same compacted keys.", printable.Count(int(e.Superseded), "older value"))
	}
	if e.Rows+e.Superseded+e.Unchecked+e.Reviewed == 0 {
		text += " No row matched."
	}
	if e.Reviewed > 0 {
		text += fmt.Sprintf("\nKeeping %s that you have reviewed.", rowCount(e.Reviewed))
	}
	if len(e.LimitedTo) > 0 {
		text += fmt.Sprintf("\nThe token's streams limited the search to the prefixes %s.", printable.List(e.LimitedTo))
	}
	return text
}

func erasedText(e *client.Erased) string {
	if e.DryRun {
		return "Would erase " + matchText(e) + "\nThis was a dry run; nothing was deleted."
	}
	text := "Erased " + matchText(e) + "\nReceipt " + e.Receipt
	if e.ReceiptRows != e.Rows {
		text += ", which covers " + rowCount(e.ReceiptRows) + ","
	}
	if e.State != client.ReceiptPending {
		return fmt.Sprintf("%s is %s.", text, e.State)
	}
	work := "removes the bytes"
	if e.ReceiptRows+e.Superseded == 0 {
		work = "checks it"
	}
	state := "pending"
	if e.Partial {
		state = "pending, and will end as partial"
	}
	return fmt.Sprintf("%s is %s. A running auditor %s by %s.\nSee strandline receipts show %s", text, state, work, roundUp(e.Deadline).UTC().Format(time.RFC3339), e.Receipt)
}

func uncheckedText(e *client.Erased) string {
	if e.Unchecked == 0 {
		return ""
	}
	var text strings.Builder
	fmt.Fprintf(&text, "strandline: keeping %s that may match, but could not be checked with certainty:\n", rowCount(e.Unchecked))
	for _, u := range e.UncheckedSample[:min(len(e.UncheckedSample), listedInText)] {
		place := ""
		switch first, last := segment.Pos(u.First), segment.Pos(u.Last); {
		case u.Stream == "":
		case first == last:
			place = fmt.Sprintf("%s %s: ", u.Stream, first)
		default:
			place = fmt.Sprintf("%s %s to %s: ", u.Stream, first, last)
		}
		fmt.Fprintf(&text, "  %s\n", printable.Name(place+u.Reason))
	}
	if len(e.UncheckedSample) > listedInText {
		text.WriteString("  --json lists up to 1,000, and --dry-run --show-rows prints every uncertain row.\n")
	}
	return text.String()
}

// nextStepsText leaves rows that are not uncertain to their reasons, which have advice of their own.
func nextStepsText(e *client.Erased) (text string) {
	if len(e.LimitedTo) > 0 {
		text = "strandline: " + broker.LimitAdvice(e.LimitedTo, cmp.Or(e.Reference, e.Receipt)) + "\n"
	}
	if e.Uncertain == 0 {
		return text
	}
	if e.DryRun {
		return text + "Review the uncertain rows, which --show-rows prints. An erasure keeps them, and exits with code 3.\n"
	}
	return text + fmt.Sprintf("Review the uncertain rows with --dry-run --show-rows. Then, with --reference %q:\n"+
		"  erase the person's rows with --stream STREAM --position POSITION, and\n"+
		"  repeat this command with --keep-reviewed to keep the others.\n", cmp.Or(e.Reference, e.Receipt))
}
