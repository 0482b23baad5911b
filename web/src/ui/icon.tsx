const CIRCLE = "M10 2.5a7.5 7.5 0 1 0 0 15 7.5 7.5 0 0 0 0-15";
const PATHS = {
  good: `${CIRCLE}M7 10.2l2 2 4-4.4`,
  bad: "M7 2.5h6L17.5 7v6L13 17.5H7L2.5 13V7zM7.5 7.5l5 5m0-5-5 5",
  warn: "M10 3l8 13.5H2zM10 8.5V11m0 2.8v.1",
  busy: `${CIRCLE}M10 6v4l2.5 2`,
  idle: `${CIRCLE}M7 10h6`,
  info: `${CIRCLE}M10 9.5v4m0-7v.1`,
  now: "M2 10h3.5L8 4l4 12 2.5-6H18",
  deployments: "M10 2l7 4v8l-7 4-7-4V6zM3 6l7 4 7-4m-7 4v8",
  releases: "M3.5 10a6.5 6.5 0 1 0 2-4.7L3 7.5m0-4v4h4m3-1V10l2.5 1.5",
  logs: "M2.5 3.5h15v13h-15zM6 8l2 2-2 2m5 .5h3",
  jobs: "M3 4.5h14V17H3zM3 8.5h14M7 2.5V6m6-3.5V6",
  nodes: "M3 3h14v5.5H3zM3 11.5h14V17H3zM6 5.8h1m-1 8.4h1",
  volumes: "M3.5 5a6.5 2.5 0 0 0 13 0 6.5 2.5 0 0 0-13 0v10a6.5 2.5 0 0 0 13 0V5m-13 5a6.5 2.5 0 0 0 13 0",
  traffic: "M3 6.5h14l-3.5-3.5M17 13.5H3L6.5 17",
  access: "M4 9h12v8.5H4zM6.5 9V6a3.5 3.5 0 0 1 7 0v3M10 12.5V14",
  search: "M9 3a6 6 0 1 0 0 12A6 6 0 0 0 9 3m4.5 10.5L17 17",
  theme: `${CIRCLE}v15M12.5 4v12M15 5v10`,
  logout: "M8 3H3.5v14H8m0-7h9m-3-3 3 3-3 3",
  next: "M8 5l5 5-5 5",
};

export type IconName = keyof typeof PATHS;

export function Icon({ name }: { name: IconName }) {
  return (
    <svg class="icon" viewBox="0 0 20 20" aria-hidden="true">
      <path d={PATHS[name]} />
    </svg>
  );
}
