package cli

import (
	"context"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/server/health"
)

func TestTrimRefusesAmbiguousSeq(t *testing.T) {
	dir := t.TempDir()
	for _, shards := range []string{"1", "2"} {
		cli(t, "", "topology", "set", "--dir", dir, "--shards", shards).want(t, exitOK)
		up := startUp(t, dir)
		cli(t, "x\ny\nz\n", "append", "a", "--server", up.url, "--ack", "shared").want(t, exitOK)
		up.end(t)
	}
	cli(t, "", "trim", "a", "2", "--dir", dir).want(t, exitUsage, "EPOCH.SEQ", "1.2", "2.2")
	cli(t, "", "trim", "a", "1.3", "--dir", dir).want(t, exitOK, "live from 1.3")
	cli(t, "", "trim", "a", "2", "--dir", dir).want(t, exitUsage, "1.2", "2.2")
	cli(t, "", "trim", "a", "1.4", "--dir", dir).want(t, exitOK)
	cli(t, "", "trim", "a", "2", "--dir", dir).want(t, exitOK, "live from 2.2")
}

func TestSinceOutsideTimestampRange(t *testing.T) {
	dir := t.TempDir()
	up := startUp(t, dir, "--shards", "1")
	defer up.end(t)
	cli(t, "x\ny\n", "append", "a", "--server", up.url, "--ack", "shared").want(t, exitOK)
	for year, want := range map[string]int{"0002": 2, "1500": 2, "2300": 0, "9999": 0} {
		for _, args := range [][]string{{"cat", "a", "--dir", dir}, {"cat", "a", "--server", up.url}, {"scan", "0", "--dir", dir}} {
			r := cli(t, "", with(args, "--since", year+"-01-01T00:00:00Z")...)
			if r.want(t, exitOK); strings.Count(r.out, "\n") != want {
				t.Errorf("%v since %s: got %q, want %d rows", args, year, r.out, want)
			}
		}
	}
}

func TestKeyFieldMustBeUTF8(t *testing.T) {
	up := startUp(t, t.TempDir(), "--shards", "1")
	defer up.end(t)
	const valid = "{\"k\":\"\ufffd\\ufffd\\ud83d\\ude00\",\"other\":\"\xff\"}\n"
	for _, key := range []string{"caf\xe9", `\ud800`, `\\ufffd\ud800`} {
		cli(t, valid+`{"k":"`+key+`"}`, "append", "--key-field", "k", "--strict", "--server", up.url).want(t, exitFailed, "line 2", "UTF-8", "1 row")
	}
}

func TestBadFlagValueSaysWhatToWrite(t *testing.T) {
	for args, want := range map[string]string{
		"append --retry-for 7d":                  "168h",
		"append --retry-for 0.5w":                "84h",
		"append --retry-for soon":                "10m",
		"cat --since 7 a":                        "7d",
		"append --sequence -1":                   "whole number",
		"append --sequence 99999999999999999999": "out of range",
	} {
		words := strings.Fields(args)
		cli(t, "", words...).want(t, exitUsage, words[1], want)
	}
}

func TestDeadBytesPastDeadline(t *testing.T) {
	now := time.Now()
	for in, want := range map[time.Duration]string{time.Hour: "starts by", -time.Hour: "queued for removal"} {
		var out strings.Builder
		a := &app{streams: streams{out: &out}}
		(&diagnoseCommands{a}).printDead(catalog.DeadTotals{Objects: 1, NextDeadline: now.Add(in)}, now)
		if !strings.Contains(out.String(), want) {
			t.Errorf("got %q, want %q", out.String(), want)
		}
	}
}

func TestRetentionTextCoversUnreadRows(t *testing.T) {
	if got := (health.Retention{Mode: catalog.RetentionInterest, Age: "1h"}).String(); !strings.Contains(got, "read or not") {
		t.Error(got)
	}
}

func TestSignalIsNamed(t *testing.T) {
	ctx, stop := signalContext()
	defer stop()
	if err := syscall.Kill(os.Getpid(), syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	<-ctx.Done()
	if err := context.Cause(ctx); !strings.Contains(err.Error(), "SIGTERM") {
		t.Error(err)
	}
}
