rutile_library(placement
  SOURCES change_setting.cc cluster_clock.cc keyspace.cc leader_relay.cc lease_clock.cc node_news.cc placement.cc
          placement_leader.cc placement_nodes.cc placement_version.cc planner.cc planner_ranges.cc route_table.cc
          settings.cc state.cc timestamp_oracle.cc timestamp_relay.cc told_regions.cc value_apply.cc
          value_commands.cc value_feed.cc value_watchers.cc values.cc wall_clocks.cc command_limits.cc value_budget.cc
          scheduling_rules.cc
          keyspace_gc.cc
          replacement.cc
  DEPS base codec engine env store)

rutile_test(placement
  SOURCES testing/planned_world.cc cluster_clock_test.cc keyspace_test.cc leader_relay_test.cc
          lease_clock_test.cc node_news_test.cc persistent_set_test.cc planner_ranges_test.cc planner_test.cc
          route_table_test.cc state_test.cc timestamp_oracle_test.cc timestamp_relay_test.cc
          told_regions_test.cc
          value_apply_test.cc value_commands_test.cc value_feed_test.cc values_test.cc wall_clocks_test.cc
          command_limits_test.cc
          scheduling_rules_test.cc
          replacement_test.cc
  DEPS placement)
