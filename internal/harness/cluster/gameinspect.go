//go:build unix

package cluster

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/internal/server/health"
	"github.com/strandline/strandline/localtier/wal"
)

var (
	// alertingGauge matches the nonzero gauges whose alerts call for a person.
	alertingGauge = regexp.MustCompile(`(?m)^strandline_(?:(?:quarantine_bytes|stranded_last_safe_seq|left_behind_shards|catalog_stale|shard_stalled|` +
		`duty_stalled|shards_waiting|lost_objects|deletes_held)(?:\{.*\})?|shard_state\{.*"(?:fenced|halted|lease-lost)".*\}) [1-9].*`)
	// quantity matches the parts of a problem's text that change while it lasts.
	quantity = regexp.MustCompile(`[0-9][0-9.hms]*`)
)

func (s *strandlinePlatform) inspect(o *outcome) {
	if o.hasUnexplainedFatal() {
		s.fault("fatal error", "the application saw %s", o.errorsText())
	}
	s.readLogs(o)
	if err := s.countMoves(o); err != nil {
		s.complain("reading the shards' owners: %v", err)
	}
	if o.moves > 0 && o.balancedBefore && !o.mayMoveShards() {
		s.fault("shards moved", "%d moves in a round that should cause none", o.moves)
	}
}

// hasUnexplainedFatal accepts only the error of a producer that a joint failure has fenced.
func (o *outcome) hasUnexplainedFatal() bool {
	for exception := range o.fatal {
		if o.jointFailures() == 0 || exception != "InvalidPidMappingException" {
			return true
		}
	}
	return false
}

// settlePromotions keeps a database failover out of the next round, by waiting until the rows that were
// mirrored before it are uploaded. After a joint failure, status reports that mirrored rows may be
// missing. The operator dismisses that, and the ledger checks that none is.
func (s *strandlinePlatform) settlePromotions(o *outcome) {
	if o.promotions() == 0 {
		return
	}
	s.sleep(wal.DefaultSegmentAge + 2*time.Second)
	if o.jointFailures() == 0 {
		return
	}
	failovers := retry(s.run, "list the failovers", func(ctx context.Context) ([]stranded.Failover, error) {
		return stranded.List(ctx, s.catalog)
	})
	dismissed := map[string]bool{}
	for _, f := range failovers {
		if !f.Mirrored || dismissed[f.Name()] {
			continue
		}
		dismissed[f.Name()] = true
		s.event("  the failover from %s is dismissed", f.Name())
		_, err := s.operator(time.Minute, "quarantine", "dismiss", f.Name())
		s.must(err)
	}
}

// awaitHealth reports each problem that does not clear by itself, once for as long as it lasts.
func (s *strandlinePlatform) awaitHealth() {
	var current map[string]bool
	var fresh []string
	s.within(time.Minute, 3*time.Second, func() bool {
		current, fresh = map[string]bool{}, nil
		for _, problem := range s.problems() {
			key := quantity.ReplaceAllString(problem, "")
			current[key] = true
			if !s.knownProblems[key] {
				fresh = append(fresh, problem)
			}
		}
		return len(fresh) == 0
	})
	s.knownProblems = current
	for _, problem := range fresh {
		s.fault("needs a person", "%s", problem)
	}
}

func (s *strandlinePlatform) problems() (found []string) {
	var status struct{ Problems []health.Problem }
	text, err := s.operator(20*time.Second, "status", "--json", "--no-objects")
	if err := cmp.Or(err, json.Unmarshal([]byte(text), &status)); err != nil {
		found = append(found, fmt.Sprint("status fails: ", err))
	}
	for _, p := range status.Problems {
		found = append(found, "status reports: "+p.What)
	}
	for _, h := range s.runningHosts() {
		_, notReady := h.get("/readyz")
		metrics, err := h.get("/metrics")
		if err := cmp.Or(notReady, err); err != nil {
			found = append(found, fmt.Sprintf("%s is not ready: %v", h.name, err))
		}
		for _, gauge := range alertingGauge.FindAll(metrics, -1) {
			found = append(found, fmt.Sprintf("%s reports %s", h.name, gauge))
		}
	}
	return found
}

// countMoves counts the changes of owner since the last round, including those that were undone.
func (s *strandlinePlatform) countMoves(o *outcome) error {
	ctx, cancel := context.WithTimeout(s.ctx, time.Minute)
	defer cancel()
	chains, err := s.catalog.Chains(ctx)
	if err != nil {
		return err
	}
	for _, row := range chains {
		last := s.lastTerms[row.Chain]
		if row.Term == last.Term {
			continue
		}
		terms, err := s.catalog.Terms(ctx, row.Chain)
		if err != nil {
			return err
		}
		for _, t := range terms {
			if t.Term <= last.Term {
				continue
			}
			if last.Term != 0 && t.Owner != last.Owner {
				o.moves++
			}
			last = t
		}
		s.lastTerms[row.Chain] = last
	}
	return nil
}

// readLogs merges what the servers have logged since the last round. Failovers are counted here,
// because the metric names no former owner, and is lost with its process.
func (s *strandlinePlatform) readLogs(o *outcome) {
	var takeovers, failovers []takeover
	for _, h := range s.hosts {
		files, err := filepath.Glob(s.site.Dir("logs/*-" + h.name + ".log"))
		s.must(err)
		for _, file := range files {
			owners := map[string]string{} // by chain
			for line := range bytes.Lines(s.newLines(file)) {
				var entry struct {
					Time         time.Time
					Msg, From    string
					Chain, Owner string
				}
				if json.Unmarshal(line, &entry) != nil {
					continue // the command line, or a crash that the supervisor reports
				}
				o.serverLog = append(o.serverLog, fmt.Sprintf("%s %s %s", clockTime(entry.Time), h.name, line))
				owners[entry.Chain] = cmp.Or(entry.Owner, owners[entry.Chain])
				taken := takeover{chain: entry.Chain, from: entry.From, to: h, at: takeoverStart(owners[entry.Chain], entry.Time)}
				if entry.Msg == "shard is serving" {
					takeovers = append(takeovers, taken)
				}
				if strings.HasPrefix(entry.Msg, "took over the shard") {
					failovers = append(failovers, taken)
				}
			}
		}
	}
	for _, f := range failovers {
		o.failovers++
		s.judgeFailover(f, takeovers)
	}
}

func (s *strandlinePlatform) newLines(path string) []byte {
	f, err := os.Open(path)
	s.must(err)
	text, err := io.ReadAll(io.NewSectionReader(f, s.logRead[path], math.MaxInt32))
	s.must(errors.Join(err, f.Close()))
	text = text[:bytes.LastIndexByte(text, '\n')+1]
	s.logRead[path] += int64(len(text))
	return text
}

func clockTime(t time.Time) string { return t.Local().Format("15:04:05.000") }
