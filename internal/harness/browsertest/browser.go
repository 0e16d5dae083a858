package browsertest

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/harness/child"
)

// timeout bounds one step on a heavily loaded machine.
const timeout = 3 * time.Minute

// Tab is the only tab of a browser. Its methods fail the test on error.
type Tab struct {
	t        testing.TB
	process  *child.Process
	to, from *os.File
	replies  *bufio.Reader
	session  string
	lastID   int
}

// Start launches a browser for the duration of the test. It skips the test under -short or if there is none.
func Start(t testing.TB) *Tab {
	t.Helper()
	if testing.Short() {
		t.Skip("needs Chromium")
	}
	program, err := exec.LookPath("chromium")
	if err != nil {
		t.Skip("chromium is not on PATH; install it to run the browser tests (Debian: apt-get install chromium)")
	}
	b := &Tab{t: t}
	// Not t.TempDir: the browser's child processes can still be writing when it is removed.
	dir, err := os.MkdirTemp("", "chromium")
	b.check(err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	cmd := exec.Command(program, "--headless", "--remote-debugging-pipe", "--user-data-dir="+dir, "--no-first-run",
		"--disable-gpu", "--disable-quic", "--disable-background-networking", "--disable-component-update", "--disable-sync",
		"--disable-extensions", "--disable-dev-shm-usage", "--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1", "about:blank")
	cmd.Env = append(os.Environ(), "LC_ALL=C.UTF-8") // in the C locale, the names of downloads must be ASCII
	if os.Geteuid() == 0 {
		cmd.Args = append(cmd.Args, "--no-sandbox") // Chromium does not start as root otherwise
	}
	in, to, err := os.Pipe()
	b.check(err)
	from, out, err := os.Pipe()
	b.check(err)
	b.to, b.from, b.replies, cmd.ExtraFiles = to, from, bufio.NewReader(from), []*os.File{in, out}
	b.process, err = child.Launch("chromium", filepath.Join(dir, "log"), cmd)
	b.check(errors.Join(err, in.Close(), out.Close()))
	t.Cleanup(func() { b.check(errors.Join(b.process.Kill(), to.Close(), from.Close())) })

	target, err := b.call("Target.createTarget", params{URL: "about:blank"})
	b.check(err)
	attached, err := b.call("Target.attachToTarget", params{TargetID: target.TargetID, Flatten: true})
	b.check(err)
	b.session = attached.SessionID
	return b
}

// Open navigates to a URL.
func (b *Tab) Open(url string) {
	b.t.Helper()
	_, err := b.call("Page.navigate", params{URL: url})
	b.check(err)
}

// Until evaluates a JavaScript expression until it is truthy. Exceptions count as false.
func (b *Tab) Until(expression string) {
	b.t.Helper()
	for deadline := time.Now().Add(timeout); ; time.Sleep(100 * time.Millisecond) {
		got, err := b.evaluate("(async () => String(Boolean(" + expression + ")))()")
		if got == "true" {
			return
		}
		if time.Now().After(deadline) {
			text, textErr := b.evaluate("document.body.innerText")
			b.t.Fatalf("timed out waiting for %s: got %s (%v); the page shows:\n%s", expression, got, errors.Join(err, textErr), text)
		}
	}
}

// See waits until the page shows each text.
func (b *Tab) See(texts ...string) {
	b.t.Helper()
	for _, text := range texts {
		b.Until(fmt.Sprintf("document.body.innerText.includes(%q)", text))
	}
}

// Click waits for a link, button or summary whose text starts with prefix, and activates it.
func (b *Tab) Click(prefix string) {
	b.t.Helper()
	b.Until(fmt.Sprintf("[...document.querySelectorAll(`a, button, summary`)].find(a => a.textContent.startsWith(%q)).click() ?? true", prefix))
}

// Submit waits for the named input, fills it in and submits its form.
func (b *Tab) Submit(name, value string) {
	b.t.Helper()
	b.Until(fmt.Sprintf("Object.assign(document.getElementsByName(%q)[0], {value: %q}).form.requestSubmit() ?? true", name, value))
}

// Press sends a key, named as in KeyboardEvent.key, to the focused element.
func (b *Tab) Press(key string) {
	b.t.Helper()
	text := key
	if len(key) > 1 {
		text = map[string]string{"Enter": "\r"}[key]
	}
	_, err := b.call("Input.dispatchKeyEvent", params{Type: "keyDown", Key: key, Text: text})
	b.check(err)
}

// SaveDownloads returns a new directory, to which the browser saves downloads from now on.
func (b *Tab) SaveDownloads() string {
	b.t.Helper()
	dir := b.t.TempDir()
	_, err := b.call("Browser.setDownloadBehavior", params{Behavior: "allow", DownloadPath: dir})
	b.check(err)
	return dir
}

func (b *Tab) evaluate(expression string) (string, error) {
	r, err := b.call("Runtime.evaluate", params{Expression: expression, AwaitPromise: true})
	return r.Result.Value + r.Result.Description, err
}

type params struct {
	URL          string `json:"url,omitempty"`
	TargetID     string `json:"targetId,omitempty"`
	Flatten      bool   `json:"flatten,omitempty"`
	Expression   string `json:"expression,omitempty"`
	AwaitPromise bool   `json:"awaitPromise,omitempty"`
	Type         string `json:"type,omitempty"`
	Key          string `json:"key,omitempty"`
	Text         string `json:"text,omitempty"`
	Behavior     string `json:"behavior,omitempty"`
	DownloadPath string `json:"downloadPath,omitempty"`
}

type result struct {
	TargetID, SessionID string
	Result              struct{ Value, Description string }
}

// call returns the protocol's errors, and fails the test if the browser is gone.
func (b *Tab) call(method string, p params) (result, error) {
	b.lastID++
	request, err := json.Marshal(struct {
		ID      int    `json:"id"`
		Session string `json:"sessionId,omitempty"`
		Method  string `json:"method"`
		Params  params `json:"params"`
	}{b.lastID, b.session, method, p})
	b.check(err)
	_, err = b.to.Write(append(request, 0))
	b.check(errors.Join(err, b.from.SetReadDeadline(time.Now().Add(timeout))))
	for {
		message, err := b.replies.ReadBytes(0)
		if err != nil {
			b.t.Fatalf("%s: %v\n%s", method, err, b.process.Said())
		}
		var reply struct {
			ID     int
			Result result
			Error  *struct{ Message string }
		}
		b.check(json.Unmarshal(message[:len(message)-1], &reply))
		if reply.ID != b.lastID {
			continue // an event
		}
		if reply.Error != nil {
			return result{}, fmt.Errorf("%s: %s", method, reply.Error.Message)
		}
		return reply.Result, nil
	}
}

func (b *Tab) check(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}
