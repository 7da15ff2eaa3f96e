package engine

import "millrace/engine/ondisk"

// Loss encodes what stands for records that were given up, for AppendStored.
type Loss = ondisk.Loss

// Outcome is the end of a transaction in a Loss.
type Outcome = ondisk.Outcome
