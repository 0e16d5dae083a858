package s3store

import (
	"cmp"
	"context"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"

	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/objstore/internal/s3wire"
)

// resolve returns the settings of the SDK and of the transport. With Config.Credentials it bypasses the
// SDK's loader, which reads the environment and the shared files, and may query instance metadata.
func (c Config) resolve(ctx context.Context) (aws.Config, s3wire.Options, error) {
	wire := s3wire.Options{Concurrency: c.Limits.Concurrency, CAFile: c.CAFile}
	wire.Plain = c.CAFile == "" && strings.HasPrefix(c.Endpoint, "http://")
	if c.Credentials != nil {
		if c.profile != "" || c.AccessKey != "" {
			return aws.Config{}, wire, openError(objstore.ErrInvalid, s3wire.ErrTwoSources)
		}
		supplied := s3wire.NewSupplied(c.Credentials)
		wire.Renew = supplied.Renew
		return aws.Config{Region: cmp.Or(c.Region, defaultRegion), Credentials: suppliedProvider{supplied}}, wire, nil
	}
	if c.AccessKey == "" {
		wire.Files = s3wire.SharedFiles()
	}
	loaded, err := c.load(ctx)
	if err != nil {
		return loaded, wire, err
	}
	source := newSource(c, loaded, wire.Files)
	loaded.Credentials, wire.Renew = source, source.renew
	return loaded, wire, nil
}

type suppliedProvider struct{ supplied *s3wire.Supplied }

func (p suppliedProvider) Retrieve(ctx context.Context) (aws.Credentials, error) {
	v, err := p.supplied.Get(ctx)
	return aws.Credentials{AccessKeyID: v.AccessKey, SecretAccessKey: v.SecretKey, SessionToken: v.SessionToken}, err
}
