// probe prints what it sees, as lines of "@KEY<tab>VALUE". It is in C because Go's runtime changes signals and limits.
//
//   probe                  print to standard output
//   probe FILE             write to FILE
//   probe FILE serve       also wait for a signal, and append its number
//   probe FILE serve PORT  also listen
#define _GNU_SOURCE
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <netinet/in.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/wait.h>
#include <sys/xattr.h>
#include <unistd.h>

static FILE *out;
#define SAY(format, ...) fprintf(out, "@" format "\n", __VA_ARGS__)

static const char *result(int value) { return value < 0 ? strerror(errno) : "ok"; }

static int among(const char *word, const char *list) {
	char padded[PATH_MAX + 2];
	snprintf(padded, sizeof padded, " %s ", word);
	return strstr(list, padded) != NULL;
}

static const char *first_line(const char *path) {
	static char text[256];
	memset(text, 0, sizeof text);
	int fd = open(path, O_RDONLY);
	if (fd < 0 || read(fd, text, sizeof text - 1) < 0) return strerror(errno);
	close(fd);
	text[strcspn(text, "\n")] = 0;
	return text;
}

static void walk(const char *path) {
	struct stat st;
	char text[PATH_MAX] = "";
	if (among(path, " /proc /sys /out /probe ")) return;
	if (lstat(path, &st) < 0) {
		SAY("type %s\t%s", path, strerror(errno));
		return;
	}
	SAY("type %s\t%o", path, st.st_mode >> 12);
	SAY("mode %s\t%o", path, st.st_mode & 07777);
	SAY("owner %s\t%u:%u", path, st.st_uid, st.st_gid);
	if (readlink(path, text, sizeof text - 1) > 0) SAY("target %s\t%s", path, text);
	if (lgetxattr(path, "user.note", text, sizeof text - 1) > 0) SAY("xattr %s\t%s", path, text);
	if (lgetxattr(path, "security.capability", text, sizeof text) > 0) SAY("setcap %s\t%d %d", path, text[3], text[5]);
	if (S_ISREG(st.st_mode) && !among(path, " /etc/hosts /etc/hostname /etc/resolv.conf ")) {
		SAY("content %s\t%s", path, first_line(path));
		SAY("inode %s\tsize %ld, links %ld, time %ld", path, (long)st.st_size, (long)st.st_nlink, (long)st.st_mtime);
	}
	DIR *dir = S_ISDIR(st.st_mode) ? opendir(path) : NULL;
	for (struct dirent *e; dir && (e = readdir(dir));) {
		snprintf(text, sizeof text, "%s/%s", path[1] ? path : "", e->d_name);
		if (!among(e->d_name, " . .. ")) walk(text);
	}
	if (dir) closedir(dir);
}

static void process(void) {
	char line[PATH_MAX], key[64], value[256];
	FILE *status = fopen("/proc/self/status", "r");
	while (fgets(line, sizeof line, status))
		if (sscanf(line, "%63[^:]: %255[^\n]", key, value) == 2 &&
		    among(key, " Umask Uid Gid Groups Pid PPid SigBlk SigIgn CapInh CapPrm CapEff CapBnd CapAmb NoNewPrivs Seccomp "))
			SAY("%s\t%s", key, value);
	fclose(status);
	SAY("leader\tsession %d, group %d", getsid(0) == getpid(), getpgrp() == getpid());
	SAY("cwd\t%s", getcwd(line, sizeof line));
	for (char **e = environ; *e; e++) SAY("env %.*s\t=%s", (int)strcspn(*e, "="), *e, strchr(*e, '=') + 1);
	struct rlimit limit;
	for (int i = 0; getrlimit(i, &limit) == 0; i++) SAY("rlimit %d\t%ld %ld", i, (long)limit.rlim_cur, (long)limit.rlim_max);
	for (int fd = 0; fd < 64; fd++)
		if (fcntl(fd, F_GETFD) >= 0 && (out == stdout || fd != fileno(out))) SAY("descriptor %d\topen", fd);
}

static void system_files(void) {
	char name[256];
	struct statvfs shm;
	if (gethostname(name, sizeof name) == 0) SAY("hostname in /etc\t%d", strcmp(name, first_line("/etc/hostname")) == 0);
	if (statvfs("/dev/shm", &shm) == 0) SAY("shm\t%lu MB", (unsigned long)(shm.f_blocks * shm.f_frsize >> 20));
	SAY("read /etc/mtab\t%s", result(access("/etc/mtab", R_OK)));
	SAY("read /sys\t%s", result(access("/sys/devices/system/cpu/online", R_OK)));
	const char *places[] = {"/", "/tmp", "/src", "/dev/shm", "/etc/hosts", "/dev/stdout", NULL};
	for (const char **p = places; *p; p++) SAY("write %s\t%s", *p, result(access(*p, W_OK)));
	if (getuid() != 0) return;
	if (fork() == 0) _exit(setgid(33) < 0 || setuid(33) < 0 || open("/dev/stdout", O_WRONLY) < 0 ? errno : 0);
	int status;
	wait(&status);
	SAY("stdout after setuid\t%s", strerror(WEXITSTATUS(status)));
}

int main(int argc, char **argv) {
	if (argc > 1 && access(argv[1], F_OK) == 0) return 0; // a repeated health check
	if (!(out = argc > 1 ? fopen(argv[1], "w") : stdout)) {
		perror(argv[1]);
		return 1;
	}
	process();
	system_files();
	walk("/");
	if (argc > 3) {
		struct sockaddr_in any = {.sin_family = AF_INET, .sin_port = htons(atoi(argv[3]))};
		int fd = socket(AF_INET, SOCK_STREAM, 0);
		if (bind(fd, (struct sockaddr *)&any, sizeof any) < 0 || listen(fd, 128) < 0) return 1;
	}
	sigset_t all;
	sigfillset(&all);
	sigprocmask(SIG_BLOCK, &all, NULL);
	SAY("end\t%s", "ok");
	fflush(out);
	if (argc > 2) {
		// runc forwards the SIGURG with which the Go runtime preempts it, so that one counts only once this file exists.
		char urgent[4096];
		snprintf(urgent, sizeof urgent, "%s.urgent", argv[1]);
		int got;
		do got = sigwaitinfo(&all, NULL);
		while (got == SIGURG && access(urgent, F_OK) != 0);
		SAY("stop signal\t%d", got);
		fprintf(stderr, "stopped by signal %d\n", got);
	}
	return fclose(out) != 0;
}
