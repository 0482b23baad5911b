declare module "virtual:licences" {
  const url: string;
  export default url;
}
