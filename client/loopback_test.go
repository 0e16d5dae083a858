package client

import (
	"cmp"
	"strings"
	"testing"
)

func TestLoopbackCompression(t *testing.T) {
	t.Parallel()
	const local = "http://127.0.0.1:1,http://[::1]:1,http://localhost:1"
	for name, x := range map[string]struct {
		cfg         Config
		size        int
		owner, want string
	}{
		"default":            {cfg: Config{URL: local}},
		"over a proxy limit": {cfg: Config{URL: local}, size: proxyBodyBytes, want: "zstd"},
		"explicit encoding":  {cfg: Config{URL: local, Encoding: Zstd}, want: "zstd"},
		"explicit threshold": {cfg: Config{URL: local, CompressFrom: 1}, want: "zstd"},
		"remote URL":         {cfg: Config{URL: local + ",http://a"}, want: "zstd"},
		"remote owner":       {cfg: Config{URL: local}, owner: "http://a", want: "zstd"},
	} {
		c, err := New(x.cfg)
		if err != nil {
			t.Fatal(err)
		}
		c.remember(appendsOf("s"), cmp.Or(x.owner, c.urls[0]))
		rows := rowsOf(strings.Repeat("x", cmp.Or(x.size, DefaultCompressFrom)))
		q, err := c.appendCall(&pendingAppend{stream: "s", rows: rows, options: &AppendOptions{}})
		if err != nil {
			t.Fatal(err)
		}
		if got := q.header.Get("Content-Encoding"); got != x.want {
			t.Errorf("%s: encoding %q, want %q", name, got, x.want)
		}
	}
}
