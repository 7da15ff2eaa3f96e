package cluster

import iradix "github.com/hashicorp/go-immutable-radix/v2"

// The compiler instantiates a generic type again in every package that can reach it through a field or a method, and most
// packages reach Image. These wrappers hide the radix trees from them, which is why their accessors are not methods.
type (
	radixTree[V any] struct{ tree any }
	radixTxn[V any]  struct{ txn any }
)

func wrapTree[V any](tree *iradix.Tree[V]) radixTree[V] { return radixTree[V]{tree} }

func treeOf[V any](t radixTree[V]) *iradix.Tree[V] { return t.tree.(*iradix.Tree[V]) }

func beginTxn[V any](t radixTree[V]) radixTxn[V] { return radixTxn[V]{treeOf(t).Txn()} }

func txnOf[V any](t radixTxn[V]) *iradix.Txn[V] { return t.txn.(*iradix.Txn[V]) }
