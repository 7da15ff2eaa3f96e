package main

// wakeUps are rules without which nothing is lost but time, because a timer makes up for them.
var wakeUps = []rule{
	{"wake-up: appends wake the followers", logAny},
	{"wake-up: the high watermark is sent on", logAny},
	{"wake-up: a follower confirms at once", logAny},
	{"wake-up: records wake a long poll", logAny},
	{"wake-up: records wake a parked partition", logAny},
	{"wake-up: records wake a share consumer", aim{"queue", ""}},
}
