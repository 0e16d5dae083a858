//go:build unix

package cluster

import (
	"errors"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/harness/effort"
)

func testBank(t *testing.T, writers, instances int, script func(*chaos)) {
	for _, program := range []string{"javac", "mvn"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skip(err)
		}
	}
	s := kafkaScenario()
	s.Managed, s.mirrored, s.writerCount = true, true, writers
	s.test(t, map[string]int{abortedEntries: 1}, func(r *run) {
		r.startBank(instances)
		script(&chaos{run: r, rng: rand.New(rand.NewPCG(r.seed, 0))})
	})
}

// soakTransactions moves money between accounts under random faults.
func soakTransactions(t *testing.T) {
	testBank(t, 3, 2, func(c *chaos) {
		c.inject(*duration, slices.Concat(c.commonFaults(), c.autoFaults(), c.mirrorFaults(), []fault{
			{"kill the application", 5, func() { c.killApp(false) }},
			{"lose the application's disk", 2, func() { c.killApp(true) }},
			{"freeze the application", 5, func() { c.freezeApp(between(c.rng, time.Second, 2*bankTransactionTimeout)) }},
			{"kill PostgreSQL", 3, c.killPostgres},
			{"freeze PostgreSQL", 3, func() { c.freezePostgres(between(c.rng, time.Second, 25*time.Second)) }},
		}))
		c.finish()
	})
}

// TestExactlyOnce is a short, scripted form of the transactions soak.
func TestExactlyOnce(t *testing.T) {
	effort.KafkaEcosystem(t)
	testBank(t, 2, 1, func(c *chaos) {
		inject := func(name string, f func()) {
			c.event("%s", name)
			f()
			c.awaitAppends()
		}
		inject("freeze each", func() {
			c.freezeApp(time.Second)
			c.freeze(c.writer().proc.Load(), time.Second)
			c.freezePostgres(time.Second)
		})
		inject("kill a writer and PostgreSQL", func() {
			w := c.writer()
			c.must(w.kill())
			c.killPostgres()
			c.start(w, "")
		})
		inject("promote the standby", c.promote)
		// A kill can fall between two transactions.
		for i := 0; i == 0 || i < 20 && c.count(abortedEntries) == 0; i++ {
			inject("kill the application", func() { c.killApp(false) })
		}
		c.drain()
		c.bank.judge()
		c.judgeLogs()
	})
}

// killApp restarts an instance. With its disk it fences its old producer. Without, it has a new
// transactional ID, and the old transaction must time out.
func (c *chaos) killApp(loseDisk bool) {
	app := c.pick(c.bank.apps)
	if c.must(app.kill()); loseDisk {
		c.must(os.RemoveAll(c.site.Dir(app.disk())))
	}
	c.bank.startApp(app)
}

func (c *chaos) freezeApp(d time.Duration) { c.freeze(c.pick(c.bank.apps).proc.Load(), d) }

func (c *chaos) killPostgres() {
	c.must(errors.Join(c.site.primary.Kill(), c.site.primary.Restart(c.ctx)))
}

func TestBankLedger(t *testing.T) {
	const first = "0 0 -1 -1,0 1 1 1,"
	for entries, want := range map[string]string{
		first + "1 1 -2 -1,1 3 2 2,closed":         "",
		first + "1 1 -2 -1,1 3 2 2":                "to the end",
		first + "1 1 -2 -1,closed":                 "no entry",
		first + "1 1 -2 -2,1 3 2 2,closed":         "wrong balance",
		first + "1 1 -2 -1,1 3 2 2,1 3 2 4,closed": "duplicate",
		first + "1 1 -2 -1,1 3 2 2,1 4 2 2,closed": "damage",
	} {
		l := newBankLedger()
		var err error
		for offset, entry := range strings.Split(entries, ",") {
			err = errors.Join(err, l.enter(int64(offset), entry))
		}
		if err = errors.Join(err, l.covers(2, 1)); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", entries, err, want)
		}
	}
}
