package kafkaclients

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

var (
	seeds     = flag.Int("seeds", 24, "the number of random sequences in TestAgainstApacheKafka")
	firstSeed = flag.Int("from", 1, "the seed of the first")
)

const (
	stepsPerSeed = 250
	// scriptsAtOnce is high because a script mostly waits for its group's first rebalance.
	scriptsAtOnce = 24
)

// script sends the same requests to whichever broker it is given, as long as the replies are the same.
type script struct {
	name string
	run  func(*session)
}

// randomScript mostly uses the steps of one theme, so that it reaches that theme's rarer states.
func randomScript(seed int) script {
	themes := [][]step{topicSteps, recordSteps, classicSteps, consumerSteps}
	steps := slices.Concat(slices.Repeat(themes[seed%len(themes)], 4), topicSteps, recordSteps, offsetSteps, clusterSteps)
	return script{fmt.Sprint("seed ", seed), func(s *session) {
		s.create("a", 2)
		s.walk(seed, steps)
	}}
}

// walk takes random steps.
func (s *session) walk(seed int, steps []step) {
	for i := range uint64(stepsPerSeed) {
		s.Rand, s.when = rand.New(rand.NewPCG(uint64(seed), i)), ""
		before := len(s.transcript)
		if pick(s, steps...)(s); slices.ContainsFunc(s.consumers[:], consumerMember.mayHaveExpired) {
			s.transcript = append(s.transcript[:before], exchange{name: starved})
			return
		}
	}
}

// play returns a channel for the script's transcript.
func (sc script) play(t *testing.T, b *judged, served versions, prefix string) <-chan []exchange {
	transcript := make(chan []exchange, 1)
	go func() {
		defer close(transcript)
		s := newSession(t, b, served, prefix, sc.name)
		defer func() {
			if p := recover(); p != nil { // on a reply without the expected parts
				t.Errorf("%s at broker %d: %v\n%s", sc.name, b.id, p, debug.Stack())
			}
			transcript <- s.close()
		}()
		sc.run(s)
	}()
	return transcript
}

// judge returns the exchanges in which the brokers agree. Kafka does some work after its reply, so
// it gets a second run after a difference. Strandline has only one.
func (sc script) judge(t *testing.T, index int, theirs, ours *judged, intended differences) []exchange {
	first := sc.play(t, theirs, ours.versions, fmt.Sprint("s", index, "-"))
	got, want := <-sc.play(t, ours, ours.versions, fmt.Sprint("s", index, "-")), <-first
	equal, problem := intended.compare(want, got)
	if problem != "" {
		t.Logf("%s: asking Kafka again after %d equal replies: %s", sc.name, equal, problem)
		want = <-sc.play(t, theirs, ours.versions, fmt.Sprint("r", index, "-"))
		equal, problem = intended.compare(want, got)
	}
	if problem != "" {
		t.Errorf("%s, request %d: %s", sc.name, equal, problem)
		for i := 0; testing.Verbose() && i < equal; i++ {
			t.Logf("%s, earlier: %s", sc.name, want[i])
		}
	} else if equal < len(got) {
		t.Logf("%s ended after %d requests, because the machine was too slow to keep its members alive", sc.name, equal)
	}
	return got[:equal]
}

// TestAgainstApacheKafka compares the replies of both brokers. Only the differences in the manual may remain.
func TestAgainstApacheKafka(t *testing.T) {
	t.Parallel()
	intended := readDifferences(t)
	token, tokens := tokenFile(t, "append,read,admin")
	theirs := connect(t, startApache(t, token), token)
	theirs.barriers = 2
	ours := connect(t, up(t, "--token-file", tokens).Address, token)
	scripts := slices.Concat(cases, transactionCases)
	for i := range *seeds {
		scripts = append(scripts, randomScript(*firstSeed+i))
		if i%4 == 0 {
			scripts = append(scripts, transactionScript(*firstSeed+i))
		}
	}

	results := make([][]exchange, len(scripts))
	var running sync.WaitGroup
	cleaning := connect(t, upCleaning(t, "--token-file", tokens).Address, token)
	running.Go(func() { onTopic("a cleaned partition", readCleaned).judge(t, len(scripts), theirs, cleaning, intended) })
	room := make(chan struct{}, scriptsAtOnce)
	for i, sc := range scripts {
		room <- struct{}{}
		running.Go(func() {
			defer func() { <-room }()
			results[i] = sc.judge(t, i, theirs, ours, intended)
		})
	}
	running.Wait()
	onTopic("cluster defaults", clusterDefaults).judge(t, len(scripts)+1, theirs, ours, intended)

	compared, total := map[string]bool{}, 0
	for _, e := range slices.Concat(results...) {
		compared[e.name], total = true, total+1
	}
	t.Logf("compared %d replies in %d versions of %d requests", total, len(compared), len(ours.versions))
	if t.Failed() || *seeds < scriptsAtOnce {
		return
	}
	intended.requireAllSeen(t)
	requireDocumented(t, ours.versions)
	for _, key := range slices.Sorted(maps.Keys(ours.versions)) {
		served := ours.versions[key]
		if newest := theirs.versions[key].MaxVersion; served.MaxVersion != cmp.Or(beforeTransactionsV2[kmsg.Key(key)], newest) {
			t.Errorf("%s stops at version %d, and in Kafka at %d", kmsg.NameForKey(key), served.MaxVersion, newest)
		}
		for v := served.MinVersion; v <= served.MaxVersion; v++ {
			if !compared[requestName(key, v)] {
				t.Errorf("no script sent %s; add a step for it", requestName(key, v))
			}
		}
	}
}
