// With LD_PRELOAD, shifts a process's time of day and the uptime by CLOCK_OFFSET_S. libfaketime crashes with the allocator of 2b474ee.
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t clock, struct timespec *now) {
  int status = syscall(SYS_clock_gettime, clock, now);
  const char *offset = getenv("CLOCK_OFFSET_S");
  if (status == 0 && (clock == CLOCK_REALTIME || clock == CLOCK_BOOTTIME) && offset) now->tv_sec += atol(offset);
  return status;
}

time_t time(time_t *result) {
  struct timespec now;
  clock_gettime(CLOCK_REALTIME, &now);
  if (result) *result = now.tv_sec;
  return now.tv_sec;
}
