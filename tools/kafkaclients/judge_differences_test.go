package kafkaclients

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const differencesPage = "../../docs/reference/kafka-differences.md"

// difference is one field of a row in that page's table.
type difference struct {
	when                     string
	field, kafka, strandline *regexp.Regexp
	seen                     atomic.Bool
}

type differences []*difference

// patterns returns a regular expression for each quoted part of a cell, in which * is any text.
func patterns(cell string) (all []string) {
	for _, m := range regexp.MustCompile("`(.*?)`").FindAllStringSubmatch(cell, -1) {
		all = append(all, "^"+strings.ReplaceAll(regexp.QuoteMeta(m[1]), `\*`, ".*")+"$")
	}
	return all
}

func readDifferences(t *testing.T) (all differences) {
	text, err := os.ReadFile(differencesPage)
	must(t, err)
	either := func(cell string) *regexp.Regexp { return regexp.MustCompile(strings.Join(patterns(cell), "|")) }
	for line := range strings.Lines(string(text)) {
		if cells := strings.Split(strings.Trim(line, "| \n"), " | "); len(cells) == 5 {
			for _, field := range patterns(cells[1]) {
				all = append(all, &difference{when: strings.ReplaceAll(cells[0], "`", ""), field: regexp.MustCompile(field), kafka: either(cells[2]), strandline: either(cells[3])})
			}
		}
	}
	return all
}

func (all differences) allow(e exchange, field, kafka, strandline string) bool {
	for _, d := range all {
		applies := d.when == "Always" || d.when == e.when || d.when == "With a token" && e.byToken
		if applies && d.field.MatchString(field) && d.kafka.MatchString(kafka) && d.strandline.MatchString(strandline) {
			d.seen.Store(true)
			return true
		}
	}
	return false
}

func (all differences) requireAllSeen(t *testing.T) {
	for _, d := range all {
		if !d.seen.Load() {
			t.Errorf("%s lists a difference that did not occur: %s, %s", differencesPage, d.when, d.field)
		}
	}
}

// compare returns the number of exchanges before the first unintended difference, and describes
// that. The brokers' states may differ after it.
func (all differences) compare(want, got []exchange) (equal int, problem string) {
	for i := range min(len(want), len(got)) {
		switch {
		case want[i].name == starved || got[i].name == starved:
			return i, ""
		case want[i].name != got[i].name:
			problem = "\nStrandline's state led the script to send " + got[i].name
		default:
			want[i].reply.diff(got[i].reply, strings.Fields(want[i].name)[0], func(field, kafka, strandline string) {
				if !all.allow(want[i], field, kafka, strandline) {
					problem += fmt.Sprintf("\n%s: Kafka %s, Strandline %s", field, kafka, strandline)
				}
			})
		}
		if problem != "" {
			return i, fmt.Sprintf("%s\nStrandline: %s%s", want[i], got[i].reply, problem)
		}
	}
	if len(want) != len(got) {
		problem = fmt.Sprintf("the script sent %d requests to Kafka and %d to Strandline", len(want), len(got))
	}
	return min(len(want), len(got)), problem
}

// diff reports each field that differs. Where the error codes differ, the fields beside them cannot match.
func (v *value) diff(other *value, path string, report func(field, a, b string)) {
	absent := &value{text: "absent"}
	if v, other = cmp.Or(v, absent), cmp.Or(other, absent); v.text != other.text {
		report(path, v.text, other.text)
		return
	}
	if a, b := v.fields[".ErrorCode"], other.fields[".ErrorCode"]; a != nil && a.text != b.text {
		report(path+".ErrorCode", a.text, b.text)
		return
	}
	names := slices.AppendSeq(slices.Collect(maps.Keys(v.fields)), maps.Keys(other.fields))
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		v.fields[name].diff(other.fields[name], path+name, report)
	}
}

// requireDocumented checks the page's list of requests and versions.
func requireDocumented(t *testing.T, served versions) {
	text, err := os.ReadFile(differencesPage)
	must(t, err)
	for key, v := range served {
		entry := strings.TrimSuffix(fmt.Sprintf("%s %d-%d", kmsg.NameForKey(key), v.MinVersion, v.MaxVersion), "-0")
		if !regexp.MustCompile(`(?i) ` + entry + `[, ]`).Match(text) {
			t.Errorf("%s does not list %s", differencesPage, entry)
		}
	}
}
