package group

// TransactionBytes returns what the stored transactional ids count toward a txn.Budget.
func (s *Store) TransactionBytes() int64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.transactions.Bytes()
}
