package rewrite

// Room returns how many bytes a job may write to a disk with so many free. It is negative if the job must not run at all.
//
// Only a job that frees space may borrow the reserve, since more comes back when its input goes. It leaves a quarter of the reserve to
// the index store and the cluster state, or half of what is free if that is less: a disk that is already that full must still be able
// to get out of it.
func Room(free, reserve int64, frees bool) int64 {
	if frees {
		return free - min(free/2, reserve/4)
	}
	return free - reserve
}
