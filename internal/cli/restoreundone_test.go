//go:build unix

package cli

import (
	"encoding/json"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/segment"
)

// appendToA returns the token of a new row.
func appendToA(t *testing.T, server *running, row string) segment.Token {
	t.Helper()
	code, body := get(t, http.MethodPost, server.url+"/v1/streams/a/rows?ack=shared", row)
	var result struct {
		LastToken string `json:"last_token"`
	}
	stopOnError(t, json.Unmarshal([]byte(body), &result))
	token, err := segment.ParseToken(result.LastToken)
	if err != nil {
		t.Fatalf("%d %s: %v", code, body, err)
	}
	return token
}

func (s *rebuildSite) appendOnNewWriter(row string) segment.Token {
	w := start(s.t, s.args("writer", "--dir", s.t.TempDir())...)
	defer w.end(s.t)
	return appendToA(s.t, w, row)
}

func (s *rebuildSite) backUp() (vault string) {
	vault = "file://" + s.t.TempDir()
	cli(s.t, "", "backup", "run", "--store", s.store, "--to", vault).want(s.t, exitOK)
	return vault
}

func newRestoreTarget(t *testing.T) *rebuildSite {
	s := &rebuildSite{t: t, dir: t.TempDir()}
	s.store, s.catalog = s.storeOf("bucket"), "sqlite://"+s.dir+"/catalog.db"
	return s
}

func TestUndonePositionsAreForked(t *testing.T) {
	t.Parallel()
	original := newRebuildSite(t, "", "bucket")
	vault := original.backUp()
	undone := []segment.Token{original.appendOnNewWriter("same epoch")}
	original.rebuild().want(t, exitOK)
	undone = append(undone, original.appendOnNewWriter("later epoch"))
	earlier := newRestoreTarget(t)
	earlier.run("backup", "restore", vault).want(t, exitOK)
	undone = append(undone, earlier.appendOnNewWriter("earlier restore"))

	site := newRestoreTarget(t)
	site.run("backup", "restore", vault).want(t, exitOK)
	w := start(t, site.args("writer", "--dir", t.TempDir())...)
	newest, stream := appendToA(t, w, "new"), w.url+"/v1/streams/a"
	get(t, http.MethodPost, stream+"/cursors/c/pull", "")
	for _, token := range undone {
		for _, position := range []string{token.String(), token.Pos().String()} {
			for _, r := range []struct{ method, url, body, code string }{
				{http.MethodGet, stream + "/rows?after=" + position, "", "forked"},
				{http.MethodGet, stream + "/rows?follow=true&limit=1&after=" + position, "", "forked"},
				{http.MethodGet, stream + "/rows?from=" + token.Pos().Next().String(), "", "forked"},
				{http.MethodGet, w.url + "/v1/shards/0/rows?after=" + position + "&epoch=" + strings.Split(token.Pos().String(), ".")[0], "", "forked"},
				{http.MethodPost, stream + "/cursors/c/ack", `{"token":"` + position + `"}`, "forked"},
				{http.MethodPost, stream + "/rows?if_last=" + position, "x", "condition-failed"},
			} {
				var problem client.Problem
				if _, body := get(t, r.method, r.url, r.body); json.Unmarshal([]byte(body), &problem) != nil || problem.Code != r.code {
					t.Errorf("%s %s %s: got %s, want %s", r.method, r.url, r.body, body, r.code)
				}
			}
			site.run("cat", "a", "--after", position).want(t, exitFailed, "forked", "read again from 1.3")
		}
	}
	// A reader may follow the error's from, or its seq in the token's epoch.
	for _, from := range []string{"1.3", "2.1"} {
		for _, flags := range [][]string{nil, {"--follow", "--limit", "1"}} {
			if r := cli(t, "", with([]string{"cat", "a", "--from", from, "--server", w.url}, flags...)...); r.out != "new\n" {
				t.Errorf("from %s %q: %+v", from, flags, r)
			}
		}
	}
	site.run("cat", "a", "--after", "1.1").want(t, exitOK, "new")
	cli(t, "x\n", "append", "a", "--if-last", "1", "--server", w.url).want(t, exitUsage, "ambiguous")
	cli(t, "x\n", "append", "a", "--if-last", newest.String(), "--server", w.url).want(t, exitOK)
	w.end(t)
	site.rebuild().want(t, exitOK)
	site.run("cat", "a", "--after", undone[2].Pos().String()).want(t, exitFailed, "forked")
	site.run("fsck").want(t, exitOK)
}

func TestAdviceOfARestoreThatKeepsTheID(t *testing.T) {
	t.Parallel()
	site, disk := newRebuildSite(t, "", "bucket"), t.TempDir()
	vault := site.backUp()
	w := start(t, site.args("writer", "--dir", disk)...)
	lost := appendToA(t, w, "after the snapshot")
	w.end(t)
	restore := func() {
		t.Helper()
		stopOnError(t, os.RemoveAll(site.dir+"/bucket"))
		site.run("backup", "restore", vault, "--keep-id", "--yes").want(t, exitDamage, "old directories", "strandline salvage", "--from POS")
	}
	restore()

	w = start(t, site.args("writer", "--dir", disk)...)
	first := appendToA(t, w, "first restore")
	cli(t, "", "quarantine", "ls", "--dir", disk).want(t, exitOK)
	site.run("salvage", "--all", "--dir", disk).want(t, exitOK)
	w.end(t)
	failed := site.run("cat", "a")
	failed.want(t, exitDamage)
	position := regexp.MustCompile(`read from (\d+\.\d+)`).FindStringSubmatch(failed.err)
	if position == nil {
		t.Fatalf("no position in %+v", failed)
	}
	site.run("cat", "a", "--from", position[1]).want(t, exitOK, "first restore", "after the snapshot")

	restore()
	if second := site.appendOnNewWriter("second restore"); lost.Epoch >= first.Epoch || first.Epoch >= second.Epoch {
		t.Errorf("the histories have the rows %s, %s and %s", lost, first, second)
	}
}
