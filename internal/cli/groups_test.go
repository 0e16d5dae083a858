package cli

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/client"
)

func TestGroupsInCursorList(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		body := `{"groups":[{"group":"billing","topic":"orders","partitions":[{"partition":0,"offset":40,"lag":2}]}],"next":"n"}`
		if r.URL.Query().Get("after") == "n" {
			body = `{"groups":[{"group":"mailer","topic":"orders","partitions":[{"partition":0,"offset":41}]}]}`
		}
		_, _ = w.Write([]byte(body))
	}))
	defer server.Close()
	c, err := client.New(client.Config{URL: server.URL})
	if err != nil {
		t.Fatal(err)
	}
	offsets, err := listGroupOffsets(t.Context(), c, "")
	if err != nil {
		t.Fatal(err)
	}
	show := func(asJSON bool) []byte {
		var out bytes.Buffer
		a := &app{}
		a.out, a.json = &out, asJSON
		if err := (&rowCommands{a}).printCursorsAndGroups([]client.Cursor{{Stream: "s", Name: "c"}}, offsets); err != nil {
			t.Fatal(err)
		}
		return out.Bytes()
	}
	text := strings.Join(strings.Fields(string(show(false))), " ")
	for _, want := range []string{"s c start", "billing orders 0 40 2 ", "mailer orders 0 41 unknown"} {
		if !strings.Contains(text, want) {
			t.Errorf("%q lacks %q", text, want)
		}
	}
	var entries []groupOffset
	if err := json.Unmarshal(show(true), &entries); err != nil || len(entries) != 3 || entries[0].Group || !entries[1].Group || *entries[1].Lag != 2 {
		t.Errorf("%+v, %v", entries, err)
	}
}

// commitOffset commits an offset in partition 0 for a group without members.
func commitOffset(t *testing.T, address, group, topic string, offset int64) {
	t.Helper()
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	req := &kmsg.OffsetCommitRequest{Version: 2, Group: group, Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{
		{Topic: topic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: offset}}},
	}}
	_, err = conn.Write(kmsg.NewRequestFormatter().AppendRequest(nil, req, 1))
	err = errors.Join(err, conn.(*net.TCPConn).CloseWrite()) //nolint:errcheck // dialled over TCP
	frame, readErr := io.ReadAll(conn)
	resp := kmsg.OffsetCommitResponse{Version: req.Version}
	if err := errors.Join(err, readErr, resp.ReadFrom(frame[min(len(frame), 8):])); err != nil || resp.Topics[0].Partitions[0].ErrorCode != 0 {
		t.Fatalf("%+v, %v", resp, err)
	}
}

// startWithGroups has five records in the topic orders, and groups with a lag of 3 and 0.
func startWithGroups(t *testing.T, dir string) *running {
	t.Helper()
	up := startUp(t, dir, "--kafka", "127.0.0.1:0")
	cli(t, "", "topics", "create", "orders", "--server", up.url).want(t, exitOK)
	cli(t, numberedRows(1, 5), "append", "topics/orders/0", "--ack", "shared", "--server", up.url).want(t, exitOK)
	address := fetchJSON[client.Topic](t, up.url+"/v1/topics/orders").Details[0].Leader
	commitOffset(t, address, "<u>billing</u>", "orders", 2)
	commitOffset(t, address, "done", "orders", 5)
	return up
}

func TestGroupLagInCursorList(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	up := startWithGroups(t, dir)
	check := func(target ...string) {
		t.Helper()
		listed := cli(t, "", with(target, "cursors", "ls")...)
		listed.want(t, exitOK)
		if text := strings.Join(strings.Fields(listed.out), " "); !strings.Contains(text, "<u>billing</u> orders 0 2 3 ") || !strings.Contains(text, "done orders 0 5 0 ") {
			t.Errorf("%v lists:\n%s", target, listed.out)
		}
	}
	check("--server", up.url)
	up.end(t)
	check("--dir", dir)
}

func TestCursorCommandsNameAGroup(t *testing.T) {
	t.Parallel()
	up := startWithGroups(t, t.TempDir())
	cli(t, "", "cursors", "rm", "topics/orders/0", "done", "--server", up.url).want(t, exitFailed, "Kafka group")
	cli(t, "", "cursors", "reset", "topics/orders/0", "done", "--server", up.url).want(t, exitOK, "Kafka group")
	if other := cli(t, "", "cursors", "reset", "topics/orders/0", "other", "--server", up.url); other.out == "" || strings.Contains(other.out, "Kafka") {
		t.Errorf("for a name that no group has: %q", other.out)
	}
	up.end(t)
}

func TestGroupsDescribeExplainsMisleadingLag(t *testing.T) {
	t.Parallel()
	up := startWithGroups(t, t.TempDir())
	describe := func() result { return cli(t, "", "groups", "describe", "done", "--server", up.url) }
	describe().wantNot(t, "groups reset")
	commitOffset(t, fetchJSON[client.Topic](t, up.url+"/v1/topics/orders").Details[0].Leader, "done", "orders", 6)
	describe().want(t, exitOK, "groups reset", "TIME LAG")
	if new(shownGroup).lagCaveat() == "" {
		t.Error("a group without partitions appears to have read everything")
	}
	up.end(t)
}
