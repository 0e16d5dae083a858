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

	"github.com/strandline/strandline/internal/harness/effort"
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
func (sc script) judge(t *testing.T, id string, theirs, ours *judged, intended differences) []exchange {
	first := sc.play(t, theirs, ours.versions, "s"+id+"-")
	got, want := <-sc.play(t, ours, ours.versions, "s"+id+"-"), <-first
	equal, problem := intended.compare(want, got)
	if problem != "" {
		t.Logf("%s: asking Kafka again after %d equal replies: %s", sc.name, equal, problem)
		want = <-sc.play(t, theirs, ours.versions, "r"+id+"-")
		equal, problem = intended.compare(want, got)
	}
	if problem != "" {
		t.Errorf("%s, request %d: %s", sc.name, equal, problem)
		for i := 0; testing.Verbose() && i < equal; i++ {
			t.Logf("%s, earlier: %s", sc.name, want[i])
		}
		for i := equal + 1; testing.Verbose() && i < min(len(want), len(got)) && want[i].name == got[i].name; i++ {
			if _, later := intended.compare(want[i:i+1], got[i:i+1]); later != "" {
				t.Logf("%s, later request %d: %s", sc.name, i, later)
			}
		}
	} else if equal < len(got) {
		t.Logf("%s ended after %d requests, because the machine was too slow to keep its members alive", sc.name, equal)
	}
	return got[:equal]
}

// judgeAsSuperuser returns the exchanges in which the brokers agree.
func judgeAsSuperuser(t *testing.T, theirs, ours, cleaning *judged, intended differences) []exchange {
	scripts := slices.Concat(cases, transactionCases)
	for i := range *seeds {
		scripts = append(scripts, randomScript(*firstSeed+i))
		if i%4 == 0 {
			scripts = append(scripts, transactionScript(*firstSeed+i))
		}
	}

	results := make([][]exchange, len(scripts))
	var running sync.WaitGroup
	running.Go(func() { onTopic("a cleaned partition", readCleaned).judge(t, "cleaned", theirs, cleaning, intended) })
	room := make(chan struct{}, scriptsAtOnce)
	for i, sc := range scripts {
		room <- struct{}{}
		running.Go(func() {
			defer func() { <-room }()
			results[i] = sc.judge(t, fmt.Sprint(i), theirs, ours, intended)
		})
	}
	running.Wait()
	onTopic("cluster defaults", clusterDefaults).judge(t, "defaults", theirs, ours, intended)
	return slices.Concat(results...)
}

// TestAgainstApacheKafka compares the replies of both brokers. Only the differences in the manual may remain.
func TestAgainstApacheKafka(t *testing.T) {
	effort.KafkaEcosystem(t)
	t.Parallel()
	intended := readDifferences(t)
	token, tokens := tokenFile(t, "append,read,admin")
	theirs := connect(t, startApache(t, token, withAuthorizer()), token)
	theirs.barriers = 2
	ours := connect(t, up(t, "--token-file", tokens).Address, token)
	var results [][]exchange
	// These come first, because they list and delete all topics and ACLs.
	t.Run("ACLs", func(t *testing.T) { results = append(results, judgeACLs(t, theirs, ours, intended)) })
	t.Run("superuser", func(t *testing.T) {
		cleaning := connect(t, upCleaning(t, "--token-file", tokens).Address, token)
		results = append(results, judgeAsSuperuser(t, theirs, ours, cleaning, intended))
	})

	compared, total := map[string]bool{}, 0
	for _, e := range slices.Concat(results...) {
		compared[e.name], total = true, total+1
	}
	t.Logf("compared %d replies in %d versions of %d requests", total, len(compared), len(ours.versions))
	ranAll := len(results) == 2 && *seeds >= scriptsAtOnce && *aclSeeds > 0
	if t.Failed() || !ranAll {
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
