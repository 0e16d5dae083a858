//go:build unix

package cluster

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/strandline/strandline/internal/harness/realstore"
)

var keyedPartitions = flag.Int("partitions", 2000, "partitions of the keyed topic that BenchmarkOutage also writes to; 0 omits it")

const (
	outageEvents = "calm,pg-60,pg-180,promote,promote-silent,standby-dies,cut-catalog"

	keyedTopic = "keyed"
	keyedRate  = 500 // records per second
	sdkRate    = 30  // records per second
	sdkRecords = 2000
)

// BenchmarkOutage is the game day with further producers, and prints what each sees of the database's outages.
func BenchmarkOutage(b *testing.B) {
	*eventList = cmp.Or(*eventList, outageEvents)
	runGameDay(b, &gameDay{setup: setupMirrored}, io.Discard, func(g *gameDay, events []gameEvent) {
		if *keyedPartitions > 0 {
			g.produceKeyed(*keyedPartitions)
		}
		s := g.startSenders()
		columns := slices.Concat([]string{"Event", "Outage", "Java"}, senderKinds(), []string{"Failed attempts", "SDK's lost records", "Reads are current", "Takeover", "Shard moves"})
		fmt.Printf("Times are in seconds.\n\n| %s |\n|%s\n", strings.Join(columns, " | "), strings.Repeat("---|", len(columns)))
		for _, e := range events {
			fmt.Printf("| %s |\n", strings.Join(s.measure(e), " | "))
			g.rereadIfDue()
		}
		g.app.reread()
		s.judge()
	})
}

// measure plays an event, and returns its row of the table.
func (s *senders) measure(e gameEvent) []string {
	var watching sync.WaitGroup
	var untilCurrent, untilTakeover time.Duration
	p, sdkLoss := play{gameEvent: e}, "-"
	s.afterOutage = func() { watching.Go(func() { untilCurrent = s.timeUntilCurrent() }) }
	if e.name == "pg-60" {
		watching.Go(func() { sdkLoss = s.exportWithSDK() })
	}
	if e.has(hitsOne) {
		p.victim = s.platform.victim()
		watching.Go(func() { untilTakeover = s.timeUntilReplaced(p.victim) })
	}
	s.endRound()
	o := s.playRound(p)
	watching.Wait()
	for _, p := range o.pauses {
		if p.stage == acknowledged && p.length() > notablePause {
			s.event("  partition %d had no acknowledgement for %.1f s from %s", p.partition, p.length().Seconds(), p.from.Format("15:04:05.000"))
		}
	}
	pauses, failures := s.endRound()
	cells := []string{"`" + e.name + "`", secondsCell(s.outages.cover(o.period)), secondsCell(o.longestPause(acknowledged))}
	for _, d := range pauses {
		cells = append(cells, secondsCell(d))
	}
	return append(cells, fmt.Sprint(failures), sdkLoss, secondsCell(untilCurrent), secondsCell(untilTakeover), fmt.Sprint(o.moves))
}

// timeUntilCurrent ends when the catalog and the bucket alone return the last acknowledged row of each shard, or a later one.
func (s *senders) timeUntilCurrent() time.Duration {
	began := time.Now()
	s.mu.Lock()
	last := s.all[0].acks - 1
	s.mu.Unlock()
	_, err := s.onEveryShard("http", last, func(stream, mark string) error {
		for _, writer := range s.brokers {
			current := s.within(patience, 100*time.Millisecond, func() bool {
				rows, _ := s.readHTTP(writer.url, stream, "?published=true&tail=1") // it may fail until then
				return slices.ContainsFunc(rows, func(x row) bool { return numberOf(x.payload) >= last })
			})
			if !current {
				return fmt.Errorf("%s does not return the row %s", writer.name, mark)
			}
			s.event("  %s returns the row %s", writer.name, mark)
		}
		return nil
	})
	s.must(err)
	return time.Since(began)
}

// numberOf returns the argument n of markOf, or 0.
func numberOf(mark string) int {
	n, _ := strconv.Atoi(strings.TrimSuffix(mark[strings.LastIndexByte(mark, '-')+1:], "#"))
	return n
}

func (g *gameDay) timeUntilReplaced(victim *host) time.Duration {
	began := time.Now()
	g.within(patience, 200*time.Millisecond, func() bool {
		served := 0
		for _, h := range g.brokers {
			if h != victim {
				served += shardsServed(h)
			}
		}
		return served == gameShards
	})
	return time.Since(began)
}

// exportWithSDK runs telemetrygen, which uses the exporter of OpenTelemetry's Go SDK, and returns how many records it lost.
func (g *gameDay) exportWithSDK() string {
	binary, err := realstore.Build(g.ctx, "telemetrygen")
	g.must(err)
	service := fmt.Sprint("sdk-", g.add("runs of the SDK", 1))
	args := strings.Fields(fmt.Sprintf("logs --otlp-insecure --otlp-http --otlp-endpoint %s --service %s --logs %d --rate %d --batch-size %[4]d --allow-export-failures",
		strings.TrimPrefix(g.brokers[0].url, "http://"), service, sdkRecords, sdkRate))
	p, err := launch("telemetrygen", g.site.Dir("logs/"+service+".txt"), exec.CommandContext(g.ctx, binary, args...))
	g.must(err)
	<-p.Gone
	g.ok(p)
	stored := retry(g.run, "read the SDK's records", func(context.Context) ([]row, error) { return g.readHTTP(g.brokers[0].url, service, "") })
	return fmt.Sprintf("%d of %d", sdkRecords-len(stored), sdkRecords)
}

// produceKeyed writes to every partition of a new topic, and then continues with random keys.
func (g *gameDay) produceKeyed(partitions int) {
	g.ok(g.cli("topics create %s --partitions %d", keyedTopic, partitions))
	g.ours.otherTopics = map[string]int32{keyedTopic: int32(partitions)}
	c, err := kgo.NewClient(kgo.SeedBrokers(g.brokers[0].kafkaAddress), kgo.WithContext(g.ctx), kgo.DefaultProduceTopic(keyedTopic), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	g.must(err)
	g.following.Go(func() { <-g.ctx.Done(); c.Close() })
	recordOf := func(p int) *kgo.Record {
		return &kgo.Record{Partition: int32(p), Key: fmt.Append(nil, p), Value: make([]byte, 100)}
	}
	var first []*kgo.Record
	for p := range partitions {
		first = append(first, recordOf(p))
	}
	g.must(c.ProduceSync(g.ctx, first...).FirstErr())
	const meanPause = 100 * time.Millisecond
	g.every(2*meanPause, func(rng *rand.Rand) {
		for range keyedRate * meanPause / time.Second {
			c.Produce(g.ctx, recordOf(rng.IntN(partitions)), func(_ *kgo.Record, err error) {
				if err != nil && g.ctx.Err() == nil {
					g.complain("a keyed record failed: %v", err)
				}
				g.add("keyed records", 1)
			})
		}
	})
}
