package gcsstore

import (
	"context"

	"github.com/strandline/strandline/internal/base/textfile"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/objstore/internal/s3wire"
)

func init() {
	objstore.RegisterScheme("gs", objstore.Scheme{Check: checkURL, Open: opener(Open).fromURL, Dial: opener(Dial).fromURL})
}

func checkURL(raw string) error {
	cfg, err := ParseURL(raw)
	if err != nil || cfg.CAFile == "" {
		return err
	}
	_, err = textfile.StoreRoots(cfg.CAFile)
	return err
}

type opener func(context.Context, Config) (*Driver, error)

func (open opener) fromURL(ctx context.Context, raw string, credentials objstore.CredentialSource) (objstore.Driver, error) {
	cfg, err := ParseURL(raw)
	if err != nil {
		return nil, s3wire.Invalid(opOpen, "", err)
	}
	cfg.Credentials = credentials
	d, err := open(ctx, cfg)
	if err != nil {
		return nil, err
	}
	return d, nil
}
