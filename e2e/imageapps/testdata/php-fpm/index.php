<?php
usleep(100000);
readfile('/app/version');
