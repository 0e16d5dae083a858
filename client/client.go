package client

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/internal/streams/producerpool"
	"github.com/strandline/strandline/segment"
)

// Encoding is how large bodies are sent.
type Encoding string

// The encodings. A server that does not know one gets the body as it is.
const (
	Zstd     Encoding = "zstd"
	Gzip     Encoding = "gzip"
	Identity Encoding = "identity"
)

// The defaults.
const (
	DefaultPatience   = time.Minute
	DefaultAnswerTime = time.Minute
	DefaultSilence    = 45 * time.Second
	// DefaultCompressFrom: below it a body fits a few packets, compressed or not.
	DefaultCompressFrom = 8 << 10
)

// idleConns a server are kept: a request at a time from as many goroutines.
const idleConns = 64

// writeBuffer lets a combined request leave in one system call.
const writeBuffer = 2 * gatherBytes

// Config of a Client. The zero value of a field means its default.
type Config struct {
	// URL of a server, like http://127.0.0.1:8420; several with commas between. Any will do:
	// they say who owns what. The first that answers is asked.
	URL string
	// HTTP sends the requests: TLS, client certificates and proxies are its transport's. Default:
	// the standard transport with more idle connections. Its redirects are not followed.
	HTTP *http.Client
	// Token gives the bearer token of each attempt; an empty one sends none. Default: none.
	// White space around it is ignored, such as the newline of a token's file.
	// Concurrent appends share a request only if it returns the same token for their contexts.
	Token func(ctx context.Context) (string, error)
	// Patience is how long a call goes on while no server answers, none says who the owner is, or
	// the owner will not have the shard much longer (poisoned, fenced …): a takeover takes a while. Default 1m; negative: each URL is asked once. A Client that no
	// server ever answered asks each URL once, whatever its patience: the URL is wrong more often.
	// An append that was sent and got no response is retried even then.
	Patience time.Duration
	// WaitForServer applies Patience even if no server has ever responded, or only readers do. Set
	// it in a program that may start during an outage.
	WaitForServer bool
	// AnswerTime is how long one attempt may take, if it may be repeated. Default 1m. Reads that
	// stream rows and appends that are sent once at most are only bounded by their context.
	// Under a minimum acknowledgement, an attempt that may be repeated leaves a frozen writer after
	// about 3s, if URL names another writer.
	AnswerTime time.Duration
	// Silence is how long a follow waits without a row or a heartbeat before it takes the
	// connection for dead. Servers send a heartbeat each 15 s. Default 45s.
	Silence time.Duration
	// Encoding of bodies from CompressFrom bytes on. Default Zstd, 8 KiB. If neither is set, bodies
	// of up to 1 MiB are not compressed while all known servers have loopback addresses.
	Encoding     Encoding
	CompressFrom int
	// OnRetry is told, once a call, why it waits; nil: nobody is. It must not block.
	OnRetry func(op string, err error)
	// OnLoss is called when an Appender, MultiAppender or Batcher finds that a takeover or rebuild
	// lost rows that were acknowledged to it. last is the stream's newest lost row; rows before it
	// may be lost too. The append that reveals the loss still succeeds. OnLoss runs before that
	// append returns, possibly in several goroutines at once, and must not block.
	//
	// If it is nil, the Client's next call of an appender, a Batcher or Flush fails once with
	// ErrDamage instead, and appends nothing.
	//
	// The check costs one read per shard after a change of owner. Without the read scope, a loss
	// is found only if a later append of the same appender or Batcher reveals it.
	OnLoss func(stream string, last segment.Token)
	// OnOpenTransaction is called when a read stopped at an open Kafka transaction, so that later
	// acknowledged rows may be missing. op names the call, as in its errors. It runs before that call
	// ends, and must not block.
	OnOpenTransaction func(op string)
	// OnNoSeverity is called when ReadOptions.Severity has omitted rows that have no severity, or are not
	// OTLP log records. op names the call. It must not block. The first such read is also logged as a warning.
	OnNoSeverity func(op string)
	// OnUncertain is like OnNoSeverity, for the rows that ReadOptions.Where has omitted although they may match.
	OnUncertain func(op string)
	// OnLongerRetention is called with a description if a change of a retention rule, or its preview, keeps
	// rows for longer than before. It must not block. The description is also logged as a warning.
	OnLongerRetention func(description string)
	// Logger gets each attempt that failed, at level debug. Lost rows, and the first read that stops
	// at an open transaction, are warnings. Default: none.
	Logger *slog.Logger
	// PartitionTxn, if set, supplies the Txn of each row that is read from a Kafka partition. It gets
	// the row's NDJSON line, which has the offset, key and headers that Row lacks, and must not keep it.
	// Its error fails the read.
	PartitionTxn func(line []byte) ([]byte, error)
}

// Client talks to the servers of one deployment. It is safe for concurrent use, has
// goroutines only while calls are in flight, and needs no Close.
type Client struct {
	cfg   Config
	urls  []string
	http  *http.Client
	log   *slog.Logger
	plain atomic.Bool // a server refused an encoding
	// loopbackDefaults means that compression is not configured, and all known servers are on this machine.
	loopbackDefaults atomic.Bool
	// reached says that some server answered once.
	reached          atomic.Bool
	warnedOpen       atomic.Bool
	warnedNoSeverity atomic.Bool
	warnedUncertain  atomic.Bool

	deployment atomic.Pointer[string] // as a configured server last named it
	forwarding forwarding
	atRisk     appendsAtRisk
	unreported atomic.Pointer[lastAppend] // a loss; see takeLoss
	shards     shardCount
	producers  producerpool.Pool[previousAppend]
	combiner   *queue // of Append and of Appenders
	// routeRefused is when a proxy last refused a multi-stream request.
	routeRefused atomic.Pointer[time.Time]

	mu     sync.Mutex
	owners map[place]string   // where a place was served last
	took   map[taker]shardSet // servers that acknowledged rows since the last Flush
	probed map[string]*liveness

	body bodies
}

// New checks a Config; it asks nobody.
func New(cfg Config) (*Client, error) {
	c := &Client{cfg: cfg.withDefaults(), owners: map[place]string{}, took: map[taker]shardSet{}}
	c.loopbackDefaults.Store(cfg.Encoding == "" && cfg.CompressFrom == 0)
	var errs []error
	for text := range strings.SplitSeq(cfg.URL, ",") {
		base, err := baseOf(strings.TrimSpace(text))
		errs = append(errs, err)
		c.urls = append(c.urls, base)
		c.noteServer(base)
	}
	errs = append(errs, c.cfg.check())
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	c.log = c.cfg.Logger
	// A redirect could lead anywhere, and with it rows and token: owners come from 421 only.
	h := *c.cfg.HTTP
	h.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	c.http = &h
	c.body.encoding = c.cfg.Encoding
	c.shards.current.Store(&epochShards{})
	c.combiner = newQueue(c, limits{appends: unlimited, bytes: unlimited, requests: unlimited})
	return c, nil
}

func (c Config) withDefaults() Config {
	if c.HTTP == nil {
		t := http.DefaultTransport.(*http.Transport).Clone()
		t.MaxIdleConnsPerHost, t.WriteBufferSize = idleConns, writeBuffer
		c.HTTP = &http.Client{Transport: t}
	}
	if c.Patience == 0 {
		c.Patience = DefaultPatience
	}
	if c.AnswerTime == 0 {
		c.AnswerTime = DefaultAnswerTime
	}
	if c.Silence == 0 {
		c.Silence = DefaultSilence
	}
	if c.Encoding == "" {
		c.Encoding = Zstd
	}
	if c.CompressFrom == 0 {
		c.CompressFrom = DefaultCompressFrom
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return c
}

func (c *Config) check() error {
	var errs []error
	if c.AnswerTime < 0 || c.Silence < 0 || c.CompressFrom < 0 {
		errs = append(errs, fmt.Errorf("%w: AnswerTime, Silence and CompressFrom must not be negative", ErrConfig))
	}
	if c.Encoding != Zstd && c.Encoding != Gzip && c.Encoding != Identity {
		errs = append(errs, fmt.Errorf("%w: encoding %q: use zstd, gzip or identity", ErrConfig, c.Encoding))
	}
	return errors.Join(errs...)
}

// baseOf reads a server's URL: scheme, host, and the path before /v1, without its end.
func baseOf(text string) (string, error) {
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.User != nil || u.RawQuery != "" || u.Fragment != "" {
		return "", fmt.Errorf("%w: server %q: use a URL like http://127.0.0.1:8420", ErrConfig, redacted(u, text))
	}
	return strings.TrimSuffix(text, "/"), nil
}

// redacted keeps a password, or a token in a query, out of an error.
func redacted(u *url.URL, text string) string {
	if u == nil || u.User != nil || u.RawQuery != "" {
		return "…"
	}
	return text
}
