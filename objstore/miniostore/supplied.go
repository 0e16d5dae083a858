package miniostore

import (
	"context"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/strandline/strandline/objstore/internal/s3wire"
)

// suppliedProvider gives minio-go the credentials of Config.Credentials.
type suppliedProvider struct{ supplied *s3wire.Supplied }

func (p suppliedProvider) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	ctx := context.Background()
	if cc != nil && cc.Context != nil {
		ctx = cc.Context
	}
	v, err := p.supplied.Get(ctx)
	return credentials.Value{
		AccessKeyID: v.AccessKey, SecretAccessKey: v.SecretKey, SessionToken: v.SessionToken, SignerType: credentials.SignatureV4,
	}, err
}

func (p suppliedProvider) Retrieve() (credentials.Value, error) {
	return p.RetrieveWithCredContext(nil)
}

// IsExpired turns off minio-go's cache, because s3wire.Supplied is one.
func (suppliedProvider) IsExpired() bool { return true }
