package cli

import (
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/harness/effort"
)

// suggested returns the arguments of the command in a note about a topic.
func (r result) suggested() []string {
	_, rest, _ := strings.Cut(r.err, ":\n  strandline ")
	line, _, _ := strings.Cut(rest, "\n")
	return strings.Fields(line)
}

func TestStreamCommandsPointToTheTopic(t *testing.T) {
	effort.Long(t)
	t.Parallel()
	dir := t.TempDir()
	up := startUp(t, dir, "--kafka", "127.0.0.1:0", "--kafka-prefix", "k/")
	bucket := "--catalog sqlite://" + dir + "/catalog.db --store standard=file://" + dir + "/bucket"
	for i, target := range []string{"--server " + up.url, "--dir " + dir, bucket} {
		name := "orders" + strconv.Itoa(i)
		run := func(line, target string) result {
			return cli(t, "row\n", strings.Fields(strings.ReplaceAll(line, "NAME", name)+" "+target)...)
		}
		check := func(line, target string, code int, output string) {
			t.Helper()
			got := run(line, target)
			if got.want(t, code, "is a Kafka topic"); strings.Contains(got.out, "is a Kafka topic") || strings.Contains(got.err, "after an upload") {
				t.Errorf("%s: %+v", line, got)
			}
			cli(t, "record\n", got.suggested()...).want(t, exitOK, output)
		}
		run("topics create NAME", target).want(t, exitOK)
		run("append k/NAME/0 --ack shared", "--server "+up.url).want(t, exitOK)
		for _, line := range []string{"cat NAME", "cat topics/NAME", "tail NAME", "consume NAME --name c", "explain NAME 1"} {
			check(line, target, exitFailed, "row")
		}
		check("trim NAME 1", target, exitFailed, "k/"+name+"/0")
		check("retention set NAME --age 7d --yes", target, exitUsage, "retention.ms")
		for _, line := range []string{"rm --prefix NAME", "rm --prefix NAME/ --yes --purge", "rm --prefix NAME --dry-run"} {
			run(line, target).want(t, exitUsage, "topics delete "+name)
		}
		check("append NAME --ack shared", "--server "+up.url, exitOK, "k/"+name+"/0")
		check("retention set NAME --age 7d --yes", target, exitOK, "retention.ms")
		check("cat --prefix NAME", target, exitOK, "record")
		check("cursors reset NAME c", target, exitOK, "k/"+name+"/0")
		check("rm NAME", target, exitOK, name)
		if got := run("cat NAME", target); len(got.suggested()) > 0 {
			t.Errorf("the topic is deleted: %+v", got)
		}
	}
}

func TestTopicsAreShownOnlyToTheirTokens(t *testing.T) {
	t.Parallel()
	keys := newKeyring(t, "root admin,append,read", "sender append", "team read --streams topics/orders/1", "stranger read,append --streams orders")
	dir := t.TempDir()
	up := startUp(t, dir, "--token-file", keys.file, "--kafka", "127.0.0.1:0", "--kafka-advertise", "localhost:1",
		"--kafka-external", "127.0.0.1:0", "--kafka-external-advertise", "localhost:2", "--kafka-entry", "127.0.0.1:0", "--kafka-entry-advertise", "localhost:3")
	as := func(name, line string) result {
		return cli(t, "row\n", with(strings.Fields(line), "--server", up.url, "--token-from", keys.from(name))...)
	}
	as("root", "status").want(t, exitOK, "Kafka topics: none")
	as("root", "topics create orders --partitions 2").want(t, exitOK)
	cli(t, "row\n", as("sender", "append orders").suggested()...).want(t, exitOK, "topics/orders/0")
	as("team", "tail orders").want(t, exitFailed, "tail topics/orders/1")
	for _, line := range []string{"append orders", "cat orders", "status"} {
		if got := as("stranger", line); strings.Contains(got.out+got.err, "Kafka") {
			t.Errorf("%s: %+v", line, got)
		}
	}
	if got := statusOfCall(t, http.DefaultClient, http.MethodGet, up.url+"/metrics", keys.tokens["team"]); got != http.StatusForbidden {
		t.Errorf("a team's scrape got status %d", got)
	}
	as("root", "topics alter orders --set cleanup.policy=compact").want(t, exitOK)
	as("sender", "append orders").want(t, exitOK, "Kafka producer")

	for deadline := time.Now().Add(time.Minute); !strings.Contains(as("root", "status").out, "localhost:1") && time.Now().Before(deadline); {
		time.Sleep(50 * time.Millisecond)
	}
	for _, got := range []result{as("root", "status"), cli(t, "", "status", "--dir", dir, "--token-from", keys.from("root"))} {
		got.want(t, exitOK, "Kafka address: localhost:1\n", "external address: localhost:2\n", "entry address: localhost:3\n", "orders (1 topic, 2 partitions)")
	}
	as("root", "status --json").want(t, exitOK, `"topic_count"`, `"orders"`, `"localhost:3"`)
}
