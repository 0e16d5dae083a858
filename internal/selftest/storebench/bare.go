package storebench

import (
	"context"
	"errors"
	"strings"

	"github.com/strandline/strandline/objstore/gcsstore"
	"github.com/strandline/strandline/objstore/miniostore"
	"github.com/strandline/strandline/objstore/s3store"
)

// openBare opens a store's own client, either tuned like the driver or with its defaults.
type openBare func(ctx context.Context, url string, defaults bool) (Contender, error)

func bareClients() map[string]openBare {
	return map[string]openBare{
		"gs":     fromURL(gcsstore.ParseURL, gcsContender),
		"azblob": azure,
		"minio":  fromURL(miniostore.ParseURL, Minio),
		"s3":     fromURL(s3store.ParseURL, S3),
	}
}

func fromURL[C any](parse func(string) (C, error), open func(context.Context, C, bool) (Contender, error)) openBare {
	return func(ctx context.Context, url string, defaults bool) (Contender, error) {
		cfg, err := parse(url)
		if err != nil {
			return Contender{}, err
		}
		return open(ctx, cfg, defaults)
	}
}

// Bare returns the clients that the store at a URL is compared with. A directory has none.
func Bare(ctx context.Context, url string) ([]Contender, error) {
	scheme, _, _ := strings.Cut(url, "://")
	open, ok := bareClients()[strings.ToLower(scheme)]
	if !ok {
		return nil, nil
	}
	tuned, err := open(ctx, url, false)
	if err != nil {
		return nil, err
	}
	plain, err := open(ctx, url, true)
	if err != nil {
		return nil, errors.Join(err, tuned.Close())
	}
	return []Contender{tuned, plain}, nil
}
