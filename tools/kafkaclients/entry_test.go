package kafkaclients

import (
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/strandline/strandline/internal/harness/child"
	"github.com/strandline/strandline/internal/harness/testport"
)

// entryShards is the number of ports after an entry's bootstrap port.
const entryShards = 6

// allThroughEntry selects the release check's run. CI has time only for a part.
func allThroughEntry() bool { return os.Getenv("KAFKA_ENTRY") == "all" }

// throughEntry reports whether a test's deployments get an entry, through which its clients connect.
func throughEntry(t *testing.T) bool { return strings.HasPrefix(t.Name(), "TestThroughEntry/") }

// TestThroughEntry runs tests with every connection to a shard relayed.
func TestThroughEntry(t *testing.T) {
	for _, suite := range []struct {
		name string
		test func(*testing.T)
		inCI bool
	}{
		{"FranzGoSuite", TestFranzGoSuite, false},
		{"Records", TestRecords, false},
		{"Codecs", TestCodecs, false},
		{"Seek", TestSeek, false},
		{"HTTPAppends", TestHTTPAppends, false},
		{"IdempotentRetry", TestIdempotentRetry, true},
		{"SASLOverTLS", TestSASLOverTLS, true},
		{"CleanupPolicyIsChecked", TestCleanupPolicyIsChecked, false},
		{"Group", TestGroup, false},
		{"Transactions", TestTransactions, false},
		{"KafkaTools", TestKafkaTools, false},
		{"KafkaStreams", TestKafkaStreams, false},
		{"KafkaConnect", TestKafkaConnect, false},
		{"ComingFromKafka", TestComingFromKafka, false},
		{"Logins", TestLogins, false},
		// These exist only for the entry.
		{"Access", checkAccess, true},
		{"SecondHop", checkSecondHop, true},
		{"Listings", checkListings, true},
		{"Import", checkImport, true},
		{"Bucket", checkClientsThroughBucket, false},
	} {
		if suite.inCI || allThroughEntry() {
			t.Run(suite.name, suite.test)
		}
	}
	t.Parallel() // only now, because some of those tests need an idle machine for their first part
}

// freeRange returns the first of as many addresses as an entry needs.
func freeRange(t *testing.T) string {
	t.Helper()
	first, err := child.ReserveRange(1 + entryShards)
	must(t, err)
	return first.String()
}

func portAfter(address string, n int) string {
	first := netip.MustParseAddrPort(address)
	return netip.AddrPortFrom(first.Addr(), first.Port()+uint16(n)).String()
}

// serveEntry starts a writer whose endpoint is its entry.
func serveEntry(t *testing.T, ca string, args ...string) server {
	t.Helper()
	first := freeRange(t)
	s := serve(t, ca, slices.Concat(args, hiddenListener(t), []string{"--kafka-entry", first, "--kafka-entry-shards", fmt.Sprint(entryShards)})...)
	s.Address, s.shardPorts = first, entryShards
	return s
}

// hiddenListener advertises a port that nothing listens on, so no client can bypass the entry.
func hiddenListener(t *testing.T) []string { return []string{"--kafka-advertise", testport.Address(t)} }

// behindEntry starts a server, and a standby writer as its entry. It returns the server with the
// entry's address. The test fails unless the entry relays bytes, and serves no record itself.
func behindEntry(t *testing.T, ca string, args ...string) server {
	t.Helper()
	if ca != "" {
		args = append(args, "--ca", ca)
	}
	var viewer string
	if tokens := flagValue(args, "--token-file"); tokens != "" {
		var line string
		viewer, line, _ = strings.Cut(strandline(t, "token", "new", "metrics", "--scopes", "view"), "\n")
		appendFile(t, tokens, line)
	}
	var static []string
	if args[0] == "up" {
		static = []string{"--steal"} // or it would share its shards with the entry
	}
	owner := serve(t, ca, slices.Concat(args, static, hiddenListener(t))...)
	standby := serveEntry(t, ca, standbyArgs(t, args)...)
	standby.Password = viewer
	t.Cleanup(func() {
		if t.Skipped() {
			return
		}
		m := standby.metrics(t)
		if relayed, served := m.routed("same-zone")+m.routed("cross-zone"), m.sum("strandline_kafka_records_total"); relayed == 0 || served > 0 {
			t.Errorf("the entry relayed %d bytes, and served %d records itself", relayed, served)
		}
	})
	owner.Address, owner.shardPorts = standby.Address, standby.shardPorts
	return owner
}

// standbyArgs describes an automatic writer with the deployment and security of a static one, whose
// shards it never takes. Each of the owner's flags has a value.
func standbyArgs(t *testing.T, owner []string) []string {
	args := []string{"writer", "--shards", "auto", "--dir", t.TempDir()}
	for flag := range slices.Chunk(owner[1:], 2) {
		switch flag[0] {
		case "--shards", "--advertise", "--kafka-entry", "--auditor-lease", "--settle-lease":
		case "--dir":
			if owner[0] == "up" {
				args = append(args, deploymentIn(flag[1])...)
			}
		case "--zone":
			args = append(args, "--zone", "other-than-"+flag[1])
		case "--kafka-advertise":
			args = append(args, "--kafka-entry-advertise", flag[1])
		default:
			args = append(args, flag...)
		}
	}
	return args
}
