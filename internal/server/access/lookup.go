package access

import (
	"io/fs"
	"os"
)

// lookup returns the entry of a token, or nil. It does not wait for the watcher to load a new token.
func (t *Tokens) lookup(token string) *Entry {
	if e := find(*t.set.Load(), token); e != nil {
		return e
	}
	t.loading.Lock()
	defer t.loading.Unlock()
	// Only a token that the file lists causes a reload. Otherwise any caller could have a file
	// loaded while it is being written, which would revoke the tokens of its missing lines.
	t.preview.update(t.path)
	if find(t.preview.entries, token) != nil {
		t.preview.entries = nil
		t.reloadLocked()
	}
	return find(*t.set.Load(), token)
}

// preview is the token file as the last unknown token found it. Unknown tokens thus cost one stat
// each, and one read for each change of the file.
type preview struct {
	seen    fs.FileInfo
	entries []Entry
}

// update leaves it to the watcher to report the file's faults.
func (p *preview) update(path string) {
	info, err := os.Stat(path)
	if err != nil {
		return
	}
	if sameVersion(p.seen, info) {
		return
	}
	*p = preview{seen: info}
	if text, err := readFile(path); err == nil {
		p.entries, _ = parse(text) // the valid lines count, as in a reload
	}
}

// sameVersion reports whether a file is unchanged since it was seen, which may be nil.
func sameVersion(seen, now fs.FileInfo) bool {
	return seen != nil && os.SameFile(seen, now) && now.ModTime().Equal(seen.ModTime()) && now.Size() == seen.Size()
}
