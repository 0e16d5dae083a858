//go:build unix

package cluster

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/internal/harness/apachekafka"
	"github.com/strandline/strandline/internal/harness/child"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
)

const (
	gamePartitions = 18
	gameShards     = 6
	// gameRetention is short enough for a soak to reach a steady state, and outlasts every outage.
	gameRetention = 10 * time.Minute
	// wrongRecordsShown limits the findings about records in one round.
	wrongRecordsShown = 20

	recordsChecked = "records checked"
	recordsReread  = "records read again"
)

// observation is a line of the application's output.
type observation struct {
	Millis    int64
	Kind      string
	Partition int
	Offset    int64
	Number    int // of a tick or a request
	Text      string
}

// experience is what the application saw during one round.
type experience struct {
	pauses        []pause
	errors, fatal map[string]int // by exception
	wrongRecords  int
}

func newExperience() experience { return experience{errors: map[string]int{}, fatal: map[string]int{}} }

// application runs testdata/GameDay.java and checks what it observes.
type application struct {
	run      *run
	commands io.Writer
	requests atomic.Int64

	mu         sync.Mutex // all below
	ledgers    [gamePartitions]gameLedger
	progressed [gamePartitions][stages]time.Time
	ticks      []time.Time
	aborted    map[string]bool
	responses  map[int]string
	seen       experience
}

func (g *gameDay) startApplication() {
	a := &application{run: g.run, aborted: map[string]bool{}, responses: map[int]string{}, seen: newExperience()}
	for p := range a.ledgers {
		a.ledgers[p].complain = func(format string, args ...any) {
			if a.seen.wrongRecords++; a.seen.wrongRecords <= wrongRecordsShown {
				g.complain("partition %d: %s", p, fmt.Sprintf(format, args...))
			}
		}
	}
	var brokers []string
	for _, h := range g.brokers {
		brokers = append(brokers, h.kafkaAddress)
	}
	if g.service != nil {
		brokers = []string{g.service.address.String()}
	}
	args := g.java.Command(append(javaOptions("info"), "-Dbrokers="+strings.Join(brokers, ","), fmt.Sprint("-Dpartitions=", gamePartitions),
		fmt.Sprint("-Dtick.ms=", g.tick.Milliseconds()), fmt.Sprint("-Dretention.ms=", gameRetention.Milliseconds())), "GameDay")
	cmd := exec.CommandContext(g.ctx, args[0], append(args[1:], idsOfEveryCoordinator()...)...)
	output, err := cmd.StdoutPipe()
	g.must(err)
	a.commands, err = cmd.StdinPipe()
	g.must(err)
	p, err := child.Launch("the application", g.site.Dir("logs/application.txt"), cmd)
	g.must(err)
	g.following.Go(func() {
		err := a.listen(output)
		g.must(errors.Join(err, p.Kill(), &child.EndedError{Process: p}))
	})
	g.app = a
}

func javaOptions(logLevel string) []string {
	const logger = "-Dorg.slf4j.simpleLogger."
	return append(apachekafka.QuickStart(), "-XX:+DisplayVMOutputToStderr", "-Xlog:disable", logger+"defaultLogLevel="+logLevel,
		logger+"showShortLogName=true", logger+"showDateTime=true", logger+"dateTimeFormat=HH:mm:ss.SSS")
}

// idsOfEveryCoordinator returns one transactional ID per shard, so that any writer's failure hits a coordinator.
func idsOfEveryCoordinator() (ids []string) {
	for i := 0; len(ids) < gameShards; i++ {
		if id := fmt.Sprint("copier-", i); int(txn.LaneOf(id)) == len(ids) {
			ids = append(ids, id)
		}
	}
	return ids
}

func (a *application) listen(output io.Reader) error {
	for lines := json.NewDecoder(output); ; {
		var o observation
		if err := lines.Decode(&o); err != nil {
			return fmt.Errorf("reading the application's output: %w", err)
		}
		a.observe(o)
	}
}

func (a *application) observe(o observation) {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch o.Kind {
	case "tick":
		a.ticks = append(a.ticks, time.UnixMilli(o.Millis))
	case "acknowledged":
		a.advance(acknowledged, o)
	case "consumed":
		a.advance(consumed, o)
	case "copied":
		a.advance(copied, o)
	case "stored-input":
		a.ledgers[o.Partition].enterReread(consumed, o)
	case "stored-output":
		a.ledgers[o.Partition].enterReread(copied, o)
	case "aborted":
		a.aborted[o.Text] = true
		a.run.add(transactionsAborted, 1)
	case "error":
		a.seen.errors[o.Text]++
	case "fatal":
		a.seen.fatal[o.Text]++
	case "response":
		a.responses[o.Number] = o.Text
	}
}

func (a *application) advance(s stage, o observation) {
	if !a.ledgers[o.Partition].enter(s, o) {
		return
	}
	last, now := &a.progressed[o.Partition][s], time.UnixMilli(o.Millis)
	a.seen.pauses = append(a.seen.pauses, pause{window{*last, now}, s, o.Partition})
	*last = now
}

// allowGaps sets how often each partition's offsets may skip from now on.
func (a *application) allowGaps(n int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for p := range a.ledgers {
		a.ledgers[p].allowGaps(n)
	}
}

// await waits for a condition on the fields that mu guards.
func (a *application) await(limit time.Duration, holds func() bool) bool {
	return a.run.within(limit, 100*time.Millisecond, func() bool {
		a.mu.Lock()
		defer a.mu.Unlock()
		return holds()
	})
}

// flows waits until, in every partition, a record sent after this call has passed every stage.
func (a *application) flows(limit time.Duration) bool {
	a.mu.Lock()
	sent := len(a.ticks)
	a.mu.Unlock()
	return a.await(limit, func() bool {
		return !slices.ContainsFunc(a.ledgers[:], func(l gameLedger) bool { return l.passed() <= sent })
	})
}

func (a *application) request(command string, limit time.Duration) error {
	id := int(a.requests.Add(1))
	if _, err := fmt.Fprintln(a.commands, command, id); err != nil {
		return err
	}
	var response string
	if !a.await(limit, func() bool { response = a.responses[id]; return response != "" }) {
		return fmt.Errorf("%s: no response within %v", command, limit)
	}
	if response != "ok" {
		return fmt.Errorf("%s: %s", command, response)
	}
	return nil
}

// ongoing returns the time since the last progress of each partition and stage.
func (a *application) ongoing() (pauses []pause) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for p := range a.progressed {
		for s := range stages {
			pauses = append(pauses, pause{window{a.progressed[p][s], time.Now()}, s, p})
		}
	}
	return pauses
}

// endRound judges the records since the last call, and returns what else the application saw.
func (a *application) endRound() experience {
	ongoing := a.ongoing()
	a.mu.Lock()
	defer a.mu.Unlock()
	for p := range a.ledgers {
		a.run.add(recordsChecked, a.ledgers[p].judge(a.aborted))
	}
	seen := a.seen
	seen.pauses, a.seen = append(seen.pauses, ongoing...), newExperience()
	return seen
}

// reread checks with a new consumer that all unexpired records are still stored. Call it between rounds.
func (a *application) reread() {
	if err := a.request("reread", time.Minute); err != nil {
		a.run.complain("a new consumer did not reach the end: %v", err)
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	expired, _ := slices.BinarySearchFunc(a.ticks, time.Now().Add(-gameRetention), time.Time.Compare)
	for p := range a.ledgers {
		a.run.add(recordsReread, a.ledgers[p].judgeReread(expired+1))
	}
}
