package cli

import _ "github.com/strandline/strandline/objstore/azurestore" // provides azblob://
