package azurestore

import (
	"context"
	"errors"

	"github.com/strandline/strandline/internal/base/textfile"
	"github.com/strandline/strandline/objstore"
)

func init() {
	objstore.RegisterScheme(scheme, objstore.Scheme{Check: checkURL, Open: fromEnvironment(Open), Dial: fromEnvironment(dial)})
}

func checkURL(raw string) error {
	cfg, err := parseURL(raw)
	if err == nil && cfg.caFile != "" {
		_, err = textfile.StoreRoots(cfg.caFile)
	}
	return err
}

type opener = func(context.Context, string, objstore.CredentialSource) (objstore.Driver, error)

// fromEnvironment refuses a program's S3 keys, because ignoring them would select another identity.
func fromEnvironment(open func(context.Context, string) (*Driver, error)) opener {
	return func(ctx context.Context, raw string, supplied objstore.CredentialSource) (objstore.Driver, error) {
		if supplied != nil {
			return nil, openError(objstore.ErrInvalid, errors.New("the program supplies S3 credentials, which Azure cannot use; remove them, and "+credentialAdvice))
		}
		d, err := open(ctx, raw)
		if err != nil {
			return nil, err
		}
		return d, nil
	}
}
